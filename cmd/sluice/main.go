// Command sluice maintains a Delta Lake lakehouse from the change topics of a Kafka broker. See README.md.
package main

import (
	"os"

	"sluice.io/sluice/cmd/sluice/cli"

	// These add the manual. No other package imports them, so a change of a page compiles nothing else.
	_ "sluice.io/sluice/deploy"
	_ "sluice.io/sluice/docs"
)

// version is set by the linker (-X main.version=…); if it is empty, the number in internal/release is used.
var version string

func main() {
	os.Exit(cli.Main(cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, os.Environ(), os.Args[1:], version))
}
