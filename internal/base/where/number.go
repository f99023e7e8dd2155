package where

import (
	"bytes"
	"cmp"
	"math/big"
)

const (
	// maxNumberLen characters fit into numberPrecision bits, so 64-bit ids compare exactly.
	maxNumberLen    = 70
	numberPrecision = 256
	// maxExponentLen digits keep a number far from the limits of big.Float, at which it becomes infinite or zero.
	maxExponentLen = 6
)

// A number is a JSON number, as sign × 0.digits × 10^exponent.
type number struct {
	text     []byte
	sign     int
	digits   [maxNumberLen]byte // from the first that is not 0, as values; the rest are zero
	exponent int
	extreme  bool // the exponent is too long, and only text is set
}

// parseNumber returns false unless text is a JSON number. The result aliases text.
func parseNumber(text []byte) (n number, ok bool) {
	if len(text) > maxNumberLen {
		return n, false
	}
	rest, negative := bytes.CutPrefix(text, []byte("-"))
	whole, rest := cutDigits(rest)
	if len(whole) == 0 || len(whole) > 1 && whole[0] == '0' {
		return n, false
	}
	var fraction []byte
	if len(rest) > 0 && rest[0] == '.' {
		fraction, rest = cutDigits(rest[1:])
		if len(fraction) == 0 {
			return n, false
		}
	}
	n.text = text
	if len(rest) > 0 && !n.parseExponent(rest) {
		return n, false
	}
	if n.extreme {
		return n, n.float() != nil
	}

	n.setDigits(whole, fraction)
	if negative {
		n.sign = -n.sign
	}
	return n, true
}

func cutDigits(text []byte) (digits, rest []byte) {
	end := 0
	for end < len(text) && '0' <= text[end] && text[end] <= '9' {
		end++
	}
	return text[:end], text[end:]
}

// parseExponent reports whether text is an exponent, such as e-5.
func (n *number) parseExponent(text []byte) bool {
	if len(text) < 2 || text[0] != 'e' && text[0] != 'E' {
		return false
	}
	negative := text[1] == '-'
	if negative || text[1] == '+' {
		text = text[1:]
	}
	digits, rest := cutDigits(text[1:])
	if len(digits) == 0 || len(rest) > 0 {
		return false
	}
	if len(digits) > maxExponentLen {
		n.extreme = true
		return true
	}

	for _, digit := range digits {
		n.exponent = 10*n.exponent + int(digit-'0')
	}
	if negative {
		n.exponent = -n.exponent
	}
	return true
}

// setDigits leaves out leading zeros, and moves the exponent to make up for that.
func (n *number) setDigits(whole, fraction []byte) {
	n.exponent += len(whole)
	count := 0
	for _, part := range [][]byte{whole, fraction} {
		for _, digit := range part {
			if count == 0 && digit == '0' {
				n.exponent--
				continue
			}
			n.digits[count] = digit - '0'
			count++
		}
	}
	n.sign = min(count, 1)
}

// float returns nil if the exponent is out of range.
func (n *number) float() *big.Float {
	float, _, err := big.ParseFloat(string(n.text), 10, numberPrecision, big.ToNearestEven)
	if err != nil {
		return nil
	}
	return float
}

// compare returns -1, 0 or 1, as cmp.Compare does.
func (n *number) compare(other *number) int {
	switch {
	case n.extreme || other.extreme:
		return n.float().Cmp(other.float())
	case n.sign != other.sign:
		return cmp.Compare(n.sign, other.sign)
	case n.exponent != other.exponent:
		return n.sign * cmp.Compare(n.exponent, other.exponent)
	}
	return n.sign * bytes.Compare(n.digits[:], other.digits[:])
}
