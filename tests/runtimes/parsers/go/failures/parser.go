// Package parser fails as the event asks for: the Go third of the conformance suite's parser.
package parser

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
)

// Event says what to fail of, and where.
type Event struct {
	Do, Refused, Server string
	Silent              int
}

// Handler fails.
func Handler(ctx context.Context, event Event) error {
	switch event.Do {
	case "refused":
		return get(event.Refused, nil)
	case "wrapped":
		return fmt.Errorf("no prices: %w", get(event.Refused, nil))
	case "several":
		return errors.Join(get(event.Refused, nil), get(event.Refused, nil))
	case "unrelated":
		return fmt.Errorf("no prices: %v", get(event.Refused, nil))
	case "hung_up":
		return get(event.Server+"/hang-up", nil)
	case "not_found":
		return get(event.Server+"/404", nil)
	case "no_json":
		var price float64
		return get(event.Server+"/text", &price)
	case "cut_json":
		var price any
		return json.NewDecoder(strings.NewReader(`{"price": `)).Decode(&price)
	case "cut_gzip":
		var packed bytes.Buffer
		writer := gzip.NewWriter(&packed)
		_, _ = writer.Write(bytes.Repeat([]byte("prices"), 100))
		_ = writer.Close()
		return unpack(packed.Bytes()[:packed.Len()-12])
	case "no_gzip":
		return unpack([]byte("prices, not packed"))
	case "no_url":
		return get("prices", nil)
	case "folder":
		_, err := os.ReadFile("/tmp")
		return err
	case "long_name":
		_, err := os.ReadFile("/tmp/" + strings.Repeat("x", 300))
		return err
	case "silent":
		_, err := new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", event.Silent))
		return err
	}
	return nil
}

func get(url string, into any) error {
	response, err := http.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

func unpack(packed []byte) error {
	reader, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	_, err = io.ReadAll(reader)
	return err
}
