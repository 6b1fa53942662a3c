//go:build go1.24

package wrapper

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Decodes text, and bodies that are compressed with gzip. No I/O.

var (
	charsetName = regexp.MustCompile(`(?i)charset\s*=\s*["']?([\w.:-]+)`)
	// windows1252 has the characters from 0x80 to 0x9f, where it differs from Unicode.
	windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")
)

// decompress removes the content encoding from a body.
func decompress(body []byte, encoding string) ([]byte, error) {
	switch strings.ToLower(encoding) {
	case "", "identity":
		return body, nil
	case "gzip", "x-gzip":
	default:
		const format = "content-encoding '%.40s' is not supported; send the body uncompressed or use gzip"
		return nil, &invalidEvent{fmt.Sprintf(format, encoding), http.StatusUnsupportedMediaType}
	}
	reader, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, invalidEventf("content-encoding is gzip, but the body is not valid gzip data")
	}
	data, err := io.ReadAll(io.LimitReader(reader, maxDeliveryBytes+1))
	switch {
	case len(data) > maxDeliveryBytes:
		return nil, invalidEventf("the body exceeds %d bytes after decompression", maxDeliveryBytes)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, invalidEventf("content-encoding is gzip, but the body is truncated")
	case err != nil:
		return nil, invalidEventf("content-encoding is gzip, but the body is not valid gzip data")
	}
	return data, nil
}

// decodeText decodes a body with the charset of its content type, by default UTF-8. It returns the bytes if that is
// impossible. The standard library supports few charsets.
func decodeText(body []byte, contentType string) any {
	charset := "utf-8"
	if match := charsetName.FindStringSubmatch(contentType); match != nil {
		charset = strings.ToLower(match[1])
	}
	switch charset {
	case "utf-8", "utf8", "us-ascii":
		if utf8.Valid(body) {
			return string(body)
		}
	case "windows-1252", "cp1252", "iso-8859-1", "latin1":
		text := make([]rune, len(body))
		for index, octet := range body {
			text[index] = rune(octet)
			if octet >= 0x80 && octet < 0xa0 {
				text[index] = windows1252[octet-0x80]
			}
		}
		return string(text)
	case "utf-16", "utf-16le", "utf-16be":
		if text, isValid := fromUTF16(body, charset == "utf-16be"); isValid {
			return text
		}
	}
	return body
}

// fromUTF16 decodes UTF-16. A byte order mark sets the byte order and is removed.
func fromUTF16(body []byte, isBigEndian bool) (text string, isValid bool) {
	if bytes.HasPrefix(body, []byte{0xfe, 0xff}) || bytes.HasPrefix(body, []byte{0xff, 0xfe}) {
		isBigEndian, body = body[0] == 0xfe, body[2:]
	}
	units := make([]uint16, len(body)/2)
	for index := range units {
		low, high := uint16(body[2*index]), uint16(body[2*index+1])
		if isBigEndian {
			low, high = high, low
		}
		units[index] = high<<8 | low
	}
	runes := utf16.Decode(units)
	return string(runes), len(body)%2 == 0 && slices.Equal(utf16.Encode(runes), units)
}
