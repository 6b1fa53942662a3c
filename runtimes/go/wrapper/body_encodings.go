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
	"strings"
	"unicode/utf16"
)

// Bodies that are no plain UTF-8: packed by gzip, or texts in another charset. Pure.

// mostUnpacked is the length of an unpacked body: a short one may hold gigabytes.
const mostUnpacked = 10 << 20

var (
	charsetName = regexp.MustCompile(`(?i)charset\s*=\s*["']?([\w.:-]+)`)
	// windows1252 has the characters from 0x80 to 0x9f, where it differs from Unicode.
	windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")
)

// unpacked returns a body without its content encoding.
func unpacked(body []byte, encoding string) ([]byte, error) {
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
		return nil, refuse("content-encoding is gzip, but the body is not valid gzip data")
	}
	data, err := io.ReadAll(io.LimitReader(reader, mostUnpacked+1))
	switch {
	case len(data) > mostUnpacked:
		return nil, refuse("the body exceeds %d bytes after decompression", mostUnpacked)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, refuse("content-encoding is gzip, but the body is truncated")
	case err != nil:
		return nil, refuse("content-encoding is gzip, but the body is not valid gzip data")
	}
	return data, nil
}

// textOf returns a text in the charset that its content type names. Go's library knows few.
func textOf(body []byte, contentType string) (string, error) {
	named := charsetName.FindStringSubmatch(contentType)
	if named == nil {
		return "", refuse("content type '%s': the body is not UTF-8; specify a charset, as in text/csv; "+
			"charset=windows-1252", contentType)
	}
	switch strings.ToLower(named[1]) {
	case "windows-1252", "cp1252", "iso-8859-1", "latin1", "us-ascii":
		text := make([]rune, len(body))
		for index, octet := range body {
			text[index] = rune(octet)
			if octet >= 0x80 && octet < 0xa0 {
				text[index] = windows1252[octet-0x80]
			}
		}
		return string(text), nil
	case "utf-16", "utf-16le", "utf-16be":
		return fromUTF16(body, strings.EqualFold(named[1], "utf-16be")), nil
	}
	return "", refuse("content type '%s': the body is not UTF-8 and cannot be decoded as %s", contentType, named[1])
}

// fromUTF16 heeds a byte order mark, which is no part of the text.
func fromUTF16(body []byte, isBig bool) string {
	if bytes.HasPrefix(body, []byte{0xfe, 0xff}) || bytes.HasPrefix(body, []byte{0xff, 0xfe}) {
		isBig, body = body[0] == 0xfe, body[2:]
	}
	units := make([]uint16, len(body)/2)
	for index := range units {
		low, high := uint16(body[2*index]), uint16(body[2*index+1])
		if isBig {
			low, high = high, low
		}
		units[index] = high<<8 | low
	}
	return string(utf16.Decode(units))
}
