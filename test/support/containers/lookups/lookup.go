// Exits with 0 if Go's own resolver resolves the name in its argument.
package main

import (
	"net"
	"os"
)

func main() {
	if _, err := net.LookupHost(os.Args[1]); err != nil {
		os.Exit(1)
	}
}
