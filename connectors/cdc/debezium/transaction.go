package debezium

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// With provide.transaction.metadata, Debezium adds a block such as {"id":"571:53195832","total_order":2,"data_collection_order":1} to each
// event. The two numbers are the event's place in its transaction, and among the transaction's events for the same table.

// transaction parses the transaction block.
//
// e is the kind of database that the event comes from.
func (d *Decoder) transaction(text string, e engine) (*connectors.Tx, error) {
	// One allocation serves many events. A full slice is replaced instead of reused, since earlier changes point into it.
	if len(d.transactions) == cap(d.transactions) {
		d.transactions = make([]connectors.Tx, 0, 64)
	}
	d.transactions = d.transactions[:len(d.transactions)+1]
	tx := &d.transactions[len(d.transactions)-1]
	if text[0] != '{' {
		return tx, connectors.Poison(connectors.ClassMalformed, "transaction is not an object")
	}

	// The loop visits the members of the object. id is the number of a known name, and at is the index at which its value starts. A
	// negative index means that the JSON is malformed.
	i, more := js.Open(text, 0, '}')
	for k := 0; more; k++ {
		id, at := d.transactionNames.Read(text, i, k)
		if at < 0 {
			d.reader.Malformed(text, i)
			return tx, d.reader.Err
		}

		i = js.Skip(text, at)
		if i < 0 {
			d.reader.Malformed(text, at)
			return tx, d.reader.Err
		}

		v, ok := text[at:i], true
		if v != "null" {
			switch id {
			case 1: // id
				if v[0] == '"' {
					tx.ID, _, _ = d.reader.Str(v, 0)
				}
			case 2: // total_order
				tx.TotalOrder, ok = integer(v)
			case 3: // data_collection_order
				tx.CollectionOrder, ok = integer(v)
			}
		}

		if !ok || tx.TotalOrder < 0 {
			return tx, badPosition("transaction has %s", v)
		}
		at = i
		i, more = js.Next(text, i, '}')
		if i < 0 {
			d.reader.Malformed(text, at)
			return tx, d.reader.Err
		}
	}

	tx.Group = txGroup(tx.ID, e)
	return tx, nil
}

// txGroup returns the part of a transaction id that all its events share. PostgreSQL's ids are txId:lsn, and each event
// has its own lsn.
func txGroup(id string, e engine) string {
	if e != enginePostgres && e != engineOther {
		return id
	}
	head, tail, ok := strings.Cut(id, ":")
	if ok && digitsOnly(head) && digitsOnly(tail) {
		return head
	}
	return id
}

func digitsOnly(s string) bool {
	for i := range len(s) {
		if s[i]-'0' > 9 {
			return false
		}
	}
	return s != ""
}
