package mirror

import (
	"fmt"
	"io"
	"log/slog"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/settings"
)

// Options say where a mirror runs, and how it shows its progress.
type Options struct {
	// Data is the directory for the node's files. It also contains the lake, unless Settings name one.
	Data string
	// BrokerListen is the address of the embedded broker, which is not used if Settings name a broker.
	BrokerListen string
	// Settings are those of the node. The mirror sets data.dir.
	Settings *settings.Settings
	Version  string
	// Program is how the user calls the binary, for the commands that are shown. The default is sluice.
	Program string
	// Log gets the node's log, and Out gets the view.
	Log slog.Handler
	Out io.Writer
	// Size returns the size of the terminal. If it is nil, Out gets plain lines.
	Size func() live.Size
	// Every is the time between two plain lines about a table. The default is 5 s.
	Every time.Duration
	// For ends the run after this time, unless it is 0.
	For time.Duration
	// Settle limits how long a stopping mirror waits for silver to catch up. The default is 5 s.
	Settle time.Duration

	// These are for node.Options. applyLakeDefaults sets the first two, and the soak benchmark shortens keepVersionsFor.
	versionsMax     int64
	hasNewLake      bool
	keepVersionsFor time.Duration
}

func (o Options) say(format string, args ...any) { fmt.Fprintf(o.Out, format+"\n", args...) }
