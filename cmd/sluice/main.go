// Command sluice maintains a Delta Lake lakehouse from the change topics of a Kafka broker. See README.md.
package main

import (
	"os"

	"sluice.io/sluice"
	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/internal/manual"
)

// version is set by the linker (-X main.version=…); if it is empty, the number in internal/release is used.
var version string

func main() {
	manual.Files = sluice.Manual
	os.Exit(cli.Main(cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, os.Environ(), os.Args[1:], version))
}
