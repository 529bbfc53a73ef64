package cli

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/dev"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/demo/shop/feed"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"

	sampleshop "sluice.io/sluice/internal/demo/shop"
)

// guides are the pages whose examples are run. One line adds another.
var guides = []guide{
	{"getting-started.md", onSample, 3},
	{"first-sink.md", onShopTopics, 14},
	{"event-topics.md", onEmptyNode, 13},
	{"gold.md", onSample, 11},
	{"recipes.md", onShopTopics, 11},
	{"transforms.md", onEmptyNode, 5},
	{"silver.md", onEmptyNode, 19},
	{"hiding.md", onGuardedNode, 13},
	{"rebuilds.md", onEmptyNode, 13},
	{"operations.md", onShopLake, 6},
	{"monitoring.md", onShopLake, 7},
	{"sizing.md", onShopLake, 4},
	{"troubleshooting.md", onShopLake, 7},
}

func TestGuides(t *testing.T) {
	for _, g := range guides {
		t.Run(g.page, g.run)
	}
}

// guide is a page whose console blocks are run, in their order:
//
//   - A command begins with "$ ", and continues after a backslash or within quotes. It is sluice or curl, and may end in "> FILE".
//   - Its output must match the lines below it, in which … stands for any text. If there are none, the command must succeed.
//   - A yaml block that begins with "# NAME.yaml" is a file, and a json block after "<!-- topic: NAME -->" has the records of a topic.
//     They are sent when the page reaches them.
//
// Tables follow their topics a moment later, so a command is repeated until its output matches. One that has made a change is not.
// Commands that a test cannot run belong in indented blocks.
type guide struct {
	page        string
	start       func(*testing.T) stage
	minCommands int
}

// stage is what the commands of a guide run against.
type stage struct {
	*operator
	// broker takes the records of the page. It is nil for the sample.
	broker *broker.Broker
	// numbersVary is set if the data keeps changing, so that any number matches any other.
	numbersVary bool
}

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	fileBlock    = regexp.MustCompile("(?s)```yaml\n(# (\\w+.yaml)\n.*?)```")
	recordsBlock = regexp.MustCompile("(?s)<!-- topic: (\\S+) -->\n```json\n(.*?)```")
	// wholeCommand matches up to the first line break outside quotes.
	wholeCommand = regexp.MustCompile(`^(?:[^'"\n]|'[^']*'|"(?:[^"\\]|\\.)*")*`)
	makesChange  = regexp.MustCompile(`^sluice \w+ (create|put|apply|delete|rebuild|erase|send|append|import)\b|^curl .* -d `)
	numberOrRule = regexp.MustCompile(`\d+(\.\d+)?|--+`)
)

func (g guide) run(t *testing.T) {
	page := string(expect.Must(os.ReadFile(filepath.Join(docs, g.page))))
	s := g.start(t)
	t.Chdir(t.TempDir())
	for _, file := range fileBlock.FindAllStringSubmatch(page, -1) {
		writeHere(t, file[2], file[1])
	}

	day, ran := "", 0 // the time for the query of an earlier state in event-sourcing.md: after the first event
	topics, read := map[string]bool{}, 0
	for _, block := range consoleBlock.FindAllStringSubmatchIndex(page, -1) {
		s.sendRecords(page[read:block[0]], topics)
		read = block[1]

		commands := page[block[2]:block[3]]
		for _, step := range strings.Split("\n"+strings.ReplaceAll(commands, "\\\n", " "), "\n$ ")[1:] {
			line := wholeCommand.FindString(step)
			sqlDay := strings.NewReplacer("T", " ", "Z", "").Replace(day)
			s.follow(strings.NewReplacer("2026-03-01T12:00:00Z", day, "2026-03-01 12:00:00", sqlDay).Replace(line), step[len(line):])

			ran++
			if day == "" && strings.Contains(line, "CreateCustomer") {
				day = time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
			}
		}
	}

	if ran < g.minCommands {
		t.Errorf("%d commands were run", ran)
	}
}

// sendRecords sends the records in a part of a page, and creates the topics that are not yet in created.
func (s stage) sendRecords(text string, created map[string]bool) {
	for _, records := range recordsBlock.FindAllStringSubmatch(text, -1) {
		topic := records[1]
		if !created[topic] {
			s.broker.Topic(topic, 1)
			created[topic] = true
		}

		for line := range strings.Lines(records[2]) {
			s.broker.Put(broker.Rec(topic, 0, "", strings.TrimSpace(line)))
		}
	}
}

// follow runs a command until its output is the one shown.
func (s stage) follow(line, shown string) {
	words, file := split(line), ""
	if i := slices.Index(words, ">"); i >= 0 {
		words, file = words[:i], words[i+1]
	}

	proc.Eventually(s.t, time.Minute, line+"\nprints what the page shows:"+shown, func() (bool, string) {
		got, succeeded := s.attempt(words)
		matches := looksAs(s.stable(got), s.stable(shown)) && (succeeded || strings.TrimSpace(shown) != "")
		if !matches && succeeded && makesChange.MatchString(line) {
			s.t.Fatalf("%s\nprints\n%sbut the page shows%s", line, got, shown)
		}

		if matches && file != "" {
			writeHere(s.t, file, got)
		}
		return matches, got
	})
}

// stable returns an output without what differs between runs. The rules below a table's header are as wide as its numbers.
func (s stage) stable(output string) string {
	if !s.numbersVary {
		return output
	}
	return numberOrRule.ReplaceAllString(output, "#")
}

func writeHere(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// onEmptyNode starts a node and a broker without topics.
func onEmptyNode(t *testing.T) stage {
	o, br := newOperator(t)
	return stage{operator: o, broker: br}
}

// onGuardedNode starts an empty node that has a salt in its environment.
func onGuardedNode(t *testing.T) stage {
	t.Setenv("MASK_SALT", "pepper")
	o, br := newOperator(t)
	return stage{operator: o, broker: br}
}

// onShopTopics starts a node without connectors. Its broker has the snapshot of the sample shop, with 200 customers and 300 orders.
func onShopTopics(t *testing.T) stage {
	s := onEmptyNode(t)
	shop := sampleshop.Options{Seed: 1, Schemas: true, Unavailable: true, PlainNames: true}
	topics := expect.Must(feed.Open(t.Context(), feed.Options{Brokers: s.broker.ListenAddrs(), Shop: shop}))
	defer topics.Close()

	if err := topics.Write(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	return s
}

// onShopLake adds the sink of first-sink.md to onShopTopics. Its pages show the times and counts of a real run.
func onShopLake(t *testing.T) stage {
	s := onShopTopics(t)
	s.follow(`sluice connector create shop-lake topics.regex='shop\.public\..*'`, "")
	s.follow("sluice table wait orders order_lines customers", "")
	s.numbersVary = true
	return s
}

// onSample starts what `sluice dev` does, at a low rate.
func onSample(t *testing.T) stage {
	dir := t.TempDir()
	screen := expect.Must(os.Create(filepath.Join(dir, "screen")))
	flags := map[string]string{"node.id": "dev", "rest.listen": "127.0.0.1:0", "peer.listen": "127.0.0.1:0", "memory.limit": "512MiB"}
	options := dev.Options{
		Data:         filepath.Join(dir, "dev"),
		Rate:         5,
		Seed:         1,
		BrokerListen: "127.0.0.1:0",
		Settings:     expect.Must(settings.Load(settings.Sources{Flags: flags})),
		Version:      "1.0.0",
		Log:          logHandler(screen, "text"),
		Out:          screen,
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- dev.Run(ctx, options) }()
	t.Cleanup(func() {
		defer screen.Close()

		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})

	url := ""
	address := regexp.MustCompile(`http://[\d.:]+/dashboards`)
	proc.Eventually(t, 2*time.Minute, "the sample has its first rows", func() (bool, string) {
		text := string(expect.Must(os.ReadFile(screen.Name())))
		url = strings.TrimSuffix(address.FindString(text), "/dashboards")
		return url != "" && strings.Contains(text, "first silver rows"), text
	})

	o := &operator{t: t, env: []string{"HOME=" + dir, "SLUICE_URL=" + url}, dir: dir, url: url}
	return stage{operator: o, numbersVary: true}
}
