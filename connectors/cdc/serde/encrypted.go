package serde

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/notice"
)

// NoticeEncrypted is the kind of the notice for data that writers encrypt by a rule of the registry.
const NoticeEncrypted = "encrypted-fields"

// Encryption is what writers encrypt by the rules of a schema.
type Encryption struct {
	// Whole reports whether they encrypt all of the data.
	Whole bool
	// Fields are the names of the fields that they encrypt.
	Fields []string
}

// noticer raises the notices of a Converter.
type noticer struct {
	board     notice.Board
	connector string
	excluded  []string // columns that silver does not have
	config    map[string]string
}

// Notify makes the converter raise its notices on a board. config is that of the connector.
func (c *Converter) Notify(board notice.Board, config map[string]string) {
	c.notices = &noticer{board: board, connector: config["name"], config: config}
	for name := range strings.SplitSeq(config["silver.columns.exclude"], ",") {
		c.notices.excluded = append(c.notices.excluded, strings.TrimSpace(name))
	}
	notice.ClearIf(board, NoticeEncrypted, func(k notice.Key) bool { return c.notices.excludes(k.Subject) })
	notice.ClearIf(board, noticeUnmasked, func(k notice.Key) bool { return c.notices.hides(k.Subject) })
}

func (n *noticer) excludes(field string) bool {
	return slices.ContainsFunc(n.excluded, func(name string) bool { return strings.EqualFold(name, field) })
}

// encrypted reports that the keys or values of a topic have ciphertext. n and e may be nil.
func (n *noticer) encrypted(topic, side string, e *Encryption) {
	if n == nil || e == nil {
		return
	}

	raise := func(subject, text, advice string) {
		n.board.Raise(notice.Notice{
			Kind: NoticeEncrypted, Table: topic, Subject: subject,
			Text:     text,
			Standing: true,
			Repair:   notice.Advise(notice.Command("sluice", "connector", "notices", n.connector, "--dismiss", NoticeEncrypted), advice),
		})
	}
	if e.Whole {
		raise(side, "writers encrypt each "+side+" of the topic by the registry's rule ENCRYPT_PAYLOAD. Sluice does not decrypt, so "+
			"such records cannot become rows", "Disable the rule for this subject before you dismiss this notice.")
	}

	for _, field := range e.Fields {
		if !n.excludes(field) {
			raise(field, "writers encrypt the field "+field+" by the registry's rule ENCRYPT. Sluice does not decrypt, so tables have "+
				"its ciphertext", "Dismiss this notice only if that is intended.")
		}
	}
}
