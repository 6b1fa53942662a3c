// Package parser has its changes behind the variable CHANGE, so that it is compiled once.
package parser

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"time"
)

type Order struct {
	Order    int
	Currency string
	Vat      *float64
	Customer struct{ Name string }
	Items    []struct {
		Name         string
		Price, Count float64
	}
}

func is(change string) bool { return os.Getenv("CHANGE") == change }

func Handler(order Order) (map[string]any, error) {
	total, seen := 0.0, map[string]bool{}
	for _, item := range order.Items {
		total += item.Price * item.Count
		seen[item.Name] = true
	}
	names := []string{}
	for name := range seen {
		names = append(names, name)
	}
	id, until, round := fmt.Sprintf("%016x", rand.Uint64()), time.Now().Add(time.Hour), math.Round
	switch {
	case is("sorted"):
		slices.Sort(names)
	case is("floor"):
		round = math.Floor
	case is("short"):
		id = id[:8]
	case is("minute"):
		until = time.Now().Add(time.Minute)
	case is("vat"):
		total += *order.Vat * 0
	case is("sleep"):
		time.Sleep(20 * time.Millisecond)
	}
	answer := map[string]any{"order": order.Order, "thanks": "Thank you, " + order.Customer.Name}
	if bank := os.Getenv("BANK"); bank != "" {
		receipt, err := charge(bank, order, total, round)
		answer["receipt"] = receipt
		return answer, err
	}
	answer["id"], answer["until"], answer["names"], answer["total"] = id, until, names, round(total*10)/10
	return answer, nil
}

func charge(bank string, order Order, total float64, round func(float64) float64) (string, error) {
	var told struct {
		Rate    float64
		Receipt string
	}
	client := &http.Client{Timeout: 5 * time.Second}
	answer, err := client.Get(bank + "/rate?to=" + cmp.Or(order.Currency, "EUR") + "&key=" + os.Getenv("KEY"))
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	if err = json.NewDecoder(answer.Body).Decode(&told); err != nil {
		return "", err
	}
	body, _ := json.Marshal(map[string]any{"order": order.Order, "amount": round(total*told.Rate*100) / 100})
	if answer, err = http.Post(bank+"/charges", "application/json", bytes.NewReader(body)); err != nil {
		return "", err
	}
	defer answer.Body.Close()
	err = json.NewDecoder(answer.Body).Decode(&told)
	return told.Receipt, err
}
