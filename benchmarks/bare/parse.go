// Parses the bytes of a file once for each line of its input, and then prints a line.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
)

func main() {
	body, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var block map[string]any
		if err := json.Unmarshal(body, &block); err != nil {
			log.Fatal(err)
		}
		fmt.Println(len(block))
	}
}
