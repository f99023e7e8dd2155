package rowvalue

import (
	"bytes"
	"cmp"
	"fmt"
	"math/big"

	"varve/internal/registry/avro"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

const maxPrecision = columns.MaxPrecision

// MaxDigits bounds a decimal's scale, and the bytes of its value: conversion takes more than linear time.
const MaxDigits = 1000

// ConnectDecimal is the name of Kafka Connect's decimal type.
const ConnectDecimal = connect + "Decimal"

// VariableScaleDecimal is the name of Debezium's struct of a scale and a value.
const VariableScaleDecimal = "io.debezium.data.VariableScaleDecimal"

// DecimalShape returns a decimal if Iceberg has it, and else a string. An unknown precision is 0.
func DecimalShape(precision, scale int) *columns.Shape {
	if precision < 1 || precision > maxPrecision || scale < 0 || scale > precision {
		return &columns.Shape{Kind: iceberg.String}
	}
	return &columns.Shape{Kind: iceberg.Decimal, Precision: precision, Scale: scale}
}

// ConnectDecimalShape is the DecimalShape of a ConnectDecimal, whose precision is optional and may be below its scale.
func ConnectDecimalShape(precision, scale int) *columns.Shape {
	s := DecimalShape(max(cmp.Or(precision, maxPrecision), scale), scale)
	s.OrString = precision == 0 || precision < scale // 0.4.0 made strings of these in Avro
	return s
}

// SetDecimal sets the column of a DecimalShape from a big-endian two's complement integer. It never rounds.
func (b *Budget) SetDecimal(c *datafile.Column, unscaled []byte, scale int) error {
	if len(unscaled) > MaxDigits || scale > MaxDigits || scale < -MaxDigits {
		return fmt.Errorf("a decimal of %d bytes with scale %d is too large", len(unscaled), scale)
	}
	if c.Field.Kind == iceberg.String {
		return b.SetText(c, decimalText(unscaled, scale))
	}
	if scaled, exact := shift(unscaled, c.Field.Scale-scale); !exact || !c.SetDecimal(scaled) {
		return fmt.Errorf("%.80s does not fit decimal(%d,%d)",
			decimalText(unscaled, scale), c.Field.Precision, c.Field.Scale)
	}
	return nil
}

func decimalText(unscaled []byte, scale int) []byte {
	text := avro.AppendDecimal(nil, unscaled, max(scale, 0))
	if scale < 0 && string(text) != "0" {
		text = append(text, bytes.Repeat([]byte("0"), -scale)...)
	}
	return text
}

// shift multiplies by 10^digits.
func shift(unscaled []byte, digits int) (result []byte, exact bool) {
	if digits == 0 {
		return unscaled, true
	}
	product, _ := new(big.Rat).SetString(string(decimalText(unscaled, -digits)))
	return TwosComplement(product.Num()), product.IsInt()
}

// TwosComplement returns an integer in big-endian order.
func TwosComplement(n *big.Int) []byte {
	result := make([]byte, n.BitLen()/8+1)
	modulus := new(big.Int).Lsh(big.NewInt(1), uint(8*len(result)))
	return new(big.Int).Mod(n, modulus).FillBytes(result)
}
