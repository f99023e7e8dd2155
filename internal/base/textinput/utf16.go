package textinput

import (
	"bytes"
	"encoding/binary"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// byteOrder returns the order that data has if it is UTF-16.
func byteOrder(data []byte) (order binary.ByteOrder, hasMark bool) {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return binary.LittleEndian, true
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return binary.BigEndian, true
	case countUnits(data, binary.BigEndian).latin > countUnits(data, binary.LittleEndian).latin:
		return binary.BigEndian, false
	}
	return binary.LittleEndian, false
}

// unitCounts classifies UTF-16 code units.
type unitCounts struct{ all, latin, control, lineFeeds int }

func countUnits(data []byte, order binary.ByteOrder) (n unitCounts) {
	for ; len(data) >= 2; data = data[2:] {
		unit := rune(order.Uint16(data))
		n.all++
		if unit == '\n' {
			n.lineFeeds++
		}
		if isControl(unit) {
			n.control++
		} else if unit <= 0xff {
			n.latin++
		}
	}
	return n
}

// isText reports whether the units are evidence of UTF-16. Nearly all bytes are valid UTF-16, so
// validity is none.
func (n unitCounts) isText() bool { return n.control == 0 && n.all >= 2 && 2*n.latin > n.all }

// isControl reports whether r is a control character that text does not have.
func isControl(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' && r != '\x1b' }

func utf16Decoder(order binary.ByteOrder) *encoding.Decoder {
	if order == binary.BigEndian {
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder()
	}
	return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder()
}
