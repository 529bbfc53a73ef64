//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file writes the past of BenchmarkOldStore's bank, and compares the accounts with their events at the end.

const (
	bankTopic      = "events.bank"
	bankPartitions = 16
	// An ordinary account has accountEvents events, and takes turns with openAccounts others in its partition.
	accountEvents, openAccounts = 23, 1000
	denseEvents                 = 1000
	// A broker sends whole batches, so the past has small ones, of about eight events, as a busy store writes them.
	pastBatchBytes = 4096
)

// eventGaps are the distances between the events of the accounts whose reading is measured. Each partition has one account for each.
var eventGaps = []int{100, 1000, 10_000, 1}

// bankModel returns a model with five read models. Only the event Flagged changes all of them. more has further columns for a deposit.
func bankModel(more string) string {
	return `
account:
  commands:
    Open:
      rules: [{check: "!exists", message: "the account exists"}]
      events: "[{'type': 'Opened', 'data': {'owner': 'owner of ' + id}}]"
    Deposit:
      schema: {type: object, required: [amount], properties: {amount: {type: integer, minimum: 1}}}
      rules: [{check: "exists", message: "no such account"}]
      events: "[{'type': 'Deposited', 'data': {'amount': data.amount, 'balance': int(state.balance) + int(data.amount)}}]"
    Flag:
      events: "[{'type': 'Flagged'}]"
  events:
    Opened: {set: "{'owner': string(data.owner), 'balance': 0}"}
    Deposited: {set: "{'balance': int(data.balance)` + more + `}"}
    Flagged:
    Noted:
  views:
    audit: {events: {Flagged: {set: "{'flagged': version}"}}}
    fraud: {events: {Flagged: {set: "{'flagged': version}"}}}
    legal: {events: {Flagged: {set: "{'flagged': version}"}}}
    risk: {events: {Flagged: {set: "{'flagged': version}"}}}
`
}

// pastAccount is an account whose past is being written.
type pastAccount struct {
	id               string
	version, balance int64
	seen             eventmodel.Seen
}

// pastPartition decides whose event comes at each offset of a partition.
type pastPartition struct {
	number   int32
	lastID   int
	open     []*pastAccount
	turn     int
	reserved map[int]*pastAccount // by offset
}

func (p *pastPartition) newAccount() *pastAccount {
	for {
		p.lastID++
		id := "A" + strconv.Itoa(p.lastID)
		if ask.PartitionOf(eventmodel.Key("account", id), bankPartitions) == p.number {
			return &pastAccount{id: id}
		}
	}
}

// reserve returns an account whose events will be gap records apart. The dense one is first, and the others never share an offset.
func (p *pastPartition) reserve(gap int) *pastAccount {
	first, count := denseEvents+slices.Index(eventGaps, gap), accountEvents
	if gap == 1 {
		first, count = 0, denseEvents
	}

	a := p.newAccount()
	for i := range count {
		p.reserved[first+i*gap] = a
	}
	return a
}

func (p *pastPartition) accountAt(offset int) *pastAccount {
	if a := p.reserved[offset]; a != nil {
		return a
	}

	p.turn = (p.turn + 1) % len(p.open)
	if a := p.open[p.turn]; a == nil || a.version == accountEvents {
		p.open[p.turn] = p.newAccount()
	}
	return p.open[p.turn]
}

// next returns the record that the store would write for the account's next command.
func (a *pastAccount) next(partition int32, offset int, at time.Time) *kgo.Record {
	position := strconv.Itoa(offset)
	command := eventmodel.NewCommandID("account", a.id, position)
	a.version++
	a.seen = a.seen.With(command)

	e := eventmodel.Event{ID: command.EventID(0), AggregateType: "account", AggregateID: a.id, Version: a.version, CreatedAt: at}
	if a.version == 1 {
		e.Type, e.Data = "Opened", fmt.Appendf(nil, `{"owner":"owner of %s"}`, a.id)
	} else {
		amount := 1 + int64(command[0])
		a.balance += amount
		e.Type, e.Data = "Deposited", fmt.Appendf(nil, `{"amount":%d,"balance":%d}`, amount, a.balance)
	}

	return &kgo.Record{
		Topic:     bankTopic,
		Partition: partition,
		Timestamp: at,
		Key:       []byte(eventmodel.Key("account", a.id)),
		Value:     expect.Must(e.Encode()),
		Headers:   []kgo.RecordHeader{{Key: eventmodel.HeaderAt, Value: []byte(position)}, {Key: eventmodel.HeaderSeen, Value: a.seen.Encode()}},
	}
}

// writePast fills the topic before the store exists, which costs far less than sending as many commands.
func (s *oldStore) writePast() {
	expect.NoError(s.b, s.broker.CreateLog(s.b.Context(), bankTopic, bankPartitions))
	producer := expect.Must(kgo.NewClient(kgo.SeedBrokers(s.real.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.UnknownTopicRetries(100), kgo.ProducerBatchMaxBytes(pastBatchBytes), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer producer.Close()

	length := s.size / bankPartitions
	var partitions []*pastPartition
	for number := range int32(bankPartitions) {
		open := make([]*pastAccount, min(openAccounts, (length-2*denseEvents)/accountEvents))
		p := &pastPartition{number: number, open: open, reserved: map[int]*pastAccount{}}
		for _, gap := range eventGaps {
			s.spaced[gap] = append(s.spaced[gap], p.reserve(gap))
		}
		partitions = append(partitions, p)
	}

	now := time.Now().UTC().Truncate(time.Second)
	var pending []*kgo.Record
	for offset := range length {
		for _, p := range partitions {
			a := p.accountAt(offset)
			pending = append(pending, a.next(p.number, offset, now.Add(time.Duration(offset-length)*10*time.Millisecond)))
			if a.version == accountEvents && p.reserved[offset] == nil {
				s.unused = append(s.unused, a.id)
			}
		}

		if offset%500 == 0 || offset == length-1 {
			expect.NoError(s.b, producer.ProduceSync(s.b.Context(), pending...).FirstErr())
			pending = nil
		}
	}

	s.stored.Store(int64(length * bankPartitions))
}

// accountState is an account under the changed model.
type accountState struct {
	Version, Balance, Latest int64
	Owner                    string
}

// foldTopic computes all accounts without the model. It adds up the deposits, so a command that saw a wrong balance shows.
func (s *oldStore) foldTopic() map[string]accountState {
	accounts := map[string]accountState{}
	fold := func(batch []connectors.Record) error {
		for i := range batch {
			e, standing, err := events.Read(&batch[i])
			if err != nil {
				return err
			}
			if standing != events.Valid {
				continue
			}

			var data struct {
				Owner  string
				Amount int64
			}
			if err := json.Unmarshal(e.Data, &data); err != nil {
				return err
			}

			a := accounts[e.AggregateID]
			a.Version++
			if e.Version != a.Version {
				return fmt.Errorf("event %d of %s has version %d", a.Version, e.AggregateID, e.Version)
			}

			switch e.Type {
			case "Opened":
				a.Owner = data.Owner
			case "Deposited":
				a.Balance += data.Amount
				a.Latest = data.Amount
			}
			accounts[e.AggregateID] = a
		}

		return nil
	}

	for partition := range int32(bankPartitions) {
		end := expect.Must(s.broker.Offsets(s.b.Context(), bankTopic, partition))[partition].End
		expect.NoError(s.b, s.broker.Scan(s.b.Context(), bankTopic, partition, 0, end, fold))
	}
	return accounts
}

// verify compares the fold with the acknowledged commands, with every row of the read model, and with the states that the owners have.
func (s *oldStore) verify() {
	accounts := s.foldTopic()
	var count int64
	for _, a := range accounts {
		count += a.Version
	}
	expect.Equal(s.b, count, s.stored.Load(), "the events in the topic, and the acknowledged ones")

	s.awaitTables()
	missing := maps.Clone(accounts)
	for _, line := range s.nodes[0].cat(s.b, "silver/bank.account") {
		var row struct {
			accountState
			ID string `json:"aggregate_id"`
		}
		expect.NoError(s.b, json.Unmarshal([]byte(line), &row))
		if row.accountState != missing[row.ID] {
			s.b.Fatalf("the read model has %s, and the fold %+v", line, missing[row.ID])
		}
		delete(missing, row.ID)
	}

	expect.Equal(s.b, len(missing), 0, "accounts without a row")
	s.figure("the rows of all %d aggregates were compared with the fold of their %d events", len(accounts), count)

	// An owner reads the events of any other account one by one, which would take hours for all of them.
	s.take(min(len(s.unused), envInt(s.b, "SLUICE_BENCH_STATES", 2000)))
	s.inParallel(len(s.used), func(i int) {
		var got struct {
			Version int64
			State   accountState
		}
		body, _ := s.request("GET", "bank/account/"+s.used[i], "")
		if err := json.Unmarshal(body, &got); err != nil {
			s.b.Error(err)
		}

		got.State.Version = got.Version
		if want := accounts[s.used[i]]; got.State != want {
			s.b.Errorf("the owner has %s, and the fold %+v", body, want)
		}
	})
	s.figure("so were the owners' states of %d, including all that got commands; all checks passed: %t", len(s.used), !s.b.Failed())
}
