package mysql

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func TestDelayOfReplicas(t *testing.T) {
	type answers = map[string]any
	const status, oldStatus = "SHOW REPLICA STATUS", "SHOW SLAVE STATUS"
	channels := func(rows ...string) namedRows {
		return namedRows{"Source_Port|Seconds_Behind_Source|SQL_Delay", table(rows...)}
	}

	for name, test := range map[string]struct {
		answers answers
		want    capture.Delay
	}{
		"no replica":   {answers: answers{status: channels()}},
		"lagging":      {answers{status: channels("3306|7|0")}, capture.Delay{Lag: 8 * time.Second}},
		"two channels": {answers{status: channels("3306|90|0", "3307|0|0")}, capture.Delay{Lag: 91 * time.Second}},
		"one stopped":  {answers{status: channels("3306|90|0", "3307||0")}, capture.Delay{IsUnknown: true}},
		"promoted":     {answers: answers{status: channels("3306||0"), "SELECT @@global.read_only": table("0|0")}},
		"no privilege": {answers: answers{status: errNeedsRight}},
		"MySQL 8.0.21": {
			answers{status: errSyntax, oldStatus: namedRows{"Seconds_Behind_Master", table("2")}},
			capture.Delay{Lag: 3 * time.Second},
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := &fakeServer{}
			server.answer("SELECT @@global.read_only", table("1|0"))
			for statement, answer := range test.answers {
				server.answer(statement, answer)
			}

			f := server.connect(t)
			f.equal(must(f.db.(capture.Delayed).Delay(f.ctx))(f), test.want)
		})
	}
}
