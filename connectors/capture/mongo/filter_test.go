package mongo

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
)

// testExclusionInTheServer checks that no document of an excluded collection leaves the server, and that the position passes its changes.
func testExclusionInTheServer(f *fixture) {
	f.run(withImages, `{"create": "logs_1", "changeStreamPreAndPostImages": {"enabled": true}}`, `{"create": "ü"}`)
	f.connect()
	session := must(f.app.Client.StartSession())
	defer session.EndSession(f.Context())

	for _, lists := range []capture.List{{Exclude: only(`EXCLUSION\.(?P<1st>logs)_\d+`, `.*\.Ü`).Include}, only(`\Qexclusion.\E[^l\x{fc}]`)} {
		f.options.Tables = lists
		f.run(deleteAll("c"), deleteAll("logs_1"), deleteAll("ü"))
		from := f.now()
		f.run(insert("logs_1", `{"_id": 1}`), set("logs_1", `{"v": 1}`), insert("ü", `{"_id": 1}`))
		must(session.WithTransaction(f.Context(), func(ctx context.Context) (any, error) {
			for _, command := range []string{set("logs_1", `{"v": 2}`), insert("c", `{"_id": 1}`), insert("logs_1", `{"_id": 2}`)} {
				must(0, f.app.Client.Database(f.name).RunCommand(ctx, mongoserver.Document(command)).Err())
			}
			return nil, nil
		}))
		f.run(set("c", `{"v": 3}`), insert("logs_1", `{"_id": 3}`))

		f.open(from)
		var sent []string
		for len(sent) < 4 {
			if change := must(f.log.(*log).receive(f.Context())); change != nil {
				hasData := !change.Lookup("fullDocument").IsZero() || !change.Lookup("updateDescription").IsZero()
				sent = append(sent, fmt.Sprint(namespace(change, "ns").Name, ":", hasData))
			}
		}
		f.equal(sent, "[logs_1:false c:true logs_1:false c:true]")

		f.open(from)
		got := f.changes(func(e *capture.Event) string { return fmt.Sprint(e.Ordinal, " ", text(e.After.Value(1))) })
		f.equal(got, []string{`2 {"_id": 1}`, `1 {"_id": 1,"v": 3}`})
	}
}
