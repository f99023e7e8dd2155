package where

import (
	"bytes"
	"cmp"
	"math/big"
)

const (
	// smallExponentLen digits fit into an int64, together with the length of a value.
	smallExponentLen = 18
	// maxExponentLen digits exceed the exponent of any operand. Further ones would only cost time.
	maxExponentLen = maxWhereLen + 1
)

// A number is a decimal one of any length, as sign × 0.digits × 10^(exponent + hugeExponent).
type number struct {
	sign            int
	whole, fraction []byte // the digits, from the first that is not 0
	exponent        int64
	hugeExponent    *big.Int // nil: 0
	isJSON          bool     // as .5, 5., 05 and +5 are not
}

// parseNumber returns false unless text is a decimal number. The result aliases text.
func parseNumber(text []byte) (n number, ok bool) {
	sign, rest := cutSign(text)
	whole, rest := cutDigits(rest)
	rest, hasPoint := bytes.CutPrefix(rest, []byte("."))
	fraction, rest := cutDigits(rest)
	if len(whole)+len(fraction) == 0 || len(rest) > 0 && !n.parseExponent(rest) {
		return number{}, false
	}
	isPlain := len(whole) == 1 || len(whole) > 1 && whole[0] != '0'
	n.isJSON = text[0] != '+' && isPlain && (!hasPoint || len(fraction) > 0)

	n.whole, n.fraction = withoutZeros(whole), fraction
	if len(n.whole) == 0 {
		n.fraction = withoutZeros(fraction)
	}
	n.exponent += int64(len(n.whole) + len(n.fraction) - len(fraction))
	if len(n.whole)+len(n.fraction) > 0 {
		n.sign = sign
	}
	return n, true
}

func cutSign(text []byte) (sign int, rest []byte) {
	if rest, negative := bytes.CutPrefix(text, []byte("-")); negative {
		return -1, rest
	}
	return 1, bytes.TrimPrefix(text, []byte("+"))
}

func cutDigits(text []byte) (digits, rest []byte) {
	end := 0
	for end < len(text) && '0' <= text[end] && text[end] <= '9' {
		end++
	}
	return text[:end], text[end:]
}

// withoutZeros leaves out the leading ones.
func withoutZeros(digits []byte) []byte { return bytes.TrimLeft(digits, "0") }

// parseExponent reports whether text, which is not empty, is an exponent such as e-5.
func (n *number) parseExponent(text []byte) bool {
	sign, rest := cutSign(text[1:])
	digits, rest := cutDigits(rest)
	if text[0] != 'e' && text[0] != 'E' || len(digits) == 0 || len(rest) > 0 {
		return false
	}

	digits = withoutZeros(digits)
	if len(digits) > smallExponentLen {
		n.hugeExponent, _ = new(big.Int).SetString(string(digits[:min(len(digits), maxExponentLen)]), 10)
		n.hugeExponent.Mul(n.hugeExponent, big.NewInt(int64(sign)))
		return true
	}
	for _, digit := range digits {
		n.exponent = 10*n.exponent + int64(sign)*int64(digit-'0')
	}
	return true
}

// compare returns -1, 0 or 1, as cmp.Compare does. One of the numbers is an operand.
func (n *number) compare(other *number) int {
	if n.sign != other.sign || n.sign == 0 {
		return cmp.Compare(n.sign, other.sign)
	}

	order := cmp.Compare(n.exponent, other.exponent)
	if n.hugeExponent != nil || other.hugeExponent != nil {
		order = n.wholeExponent().Cmp(other.wholeExponent())
	}
	length := max(len(n.whole)+len(n.fraction), len(other.whole)+len(other.fraction))
	for i := 0; order == 0 && i < length; i++ {
		order = cmp.Compare(n.digit(i), other.digit(i))
	}
	return n.sign * order
}

func (n *number) wholeExponent() *big.Int {
	sum := big.NewInt(n.exponent)
	if n.hugeExponent != nil {
		sum.Add(sum, n.hugeExponent)
	}
	return sum
}

// digit returns the one at an index, and 0 behind the last.
func (n *number) digit(i int) byte {
	switch {
	case i < len(n.whole):
		return n.whole[i]
	case i-len(n.whole) < len(n.fraction):
		return n.fraction[i-len(n.whole)]
	}
	return '0'
}
