package eventkeys

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
)

// Erase permanently deletes all keys of an aggregate. It can be repeated. The caller must have stored the event that
// records the erasure.
func (r *Ring) Erase(ctx context.Context, aggregate string) error {
	r.topic.Lock()
	defer r.topic.Unlock()

	of := nameOf(aggregate)
	buried := func() bool {
		e, known := r.get(of, eventmodel.KeyID{})
		return known && e.id == eventmodel.KeyID{}
	}
	if buried() { // a new owner sees many that already are; an earlier attempt may have left keys behind
		return r.sweep(ctx)
	}
	if err := r.refresh(ctx); err != nil { // another owner may have made keys, too
		return err
	}

	if !buried() {
		// The gravestone is written first, since missing keys without one would count as lost.
		stone := connectors.Record{Topic: r.o.Topic, Key: []byte(recordKey(aggregate, eventmodel.KeyID{})), Value: []byte{recordVersion}}
		if err := r.client.Produce(ctx, []connectors.Record{stone}); err != nil {
			return err
		}
		r.mu.Lock()
		r.bury(aggregate, of)
		r.mu.Unlock()
	}

	return r.sweep(ctx)
}

// bury notes that an aggregate has a gravestone. mu is locked.
func (r *Ring) bury(aggregate string, of name) {
	if now, known := r.all[of]; known && now.id != (eventmodel.KeyID{}) {
		for _, e := range append(r.more[of], now) {
			r.late[recordKey(aggregate, e.id)] = true
		}
	}
	if now, known := r.all[of]; !known || now.id != (eventmodel.KeyID{}) {
		r.stones++
	}

	r.all[of] = entry{}
	delete(r.more, of)
}

// Stones returns the number of erased aggregates.
func (r *Ring) Stones(ctx context.Context) (int, error) {
	r.fresh()
	if r.refreshed.Load() == 0 {
		if err := r.Look(ctx); err != nil {
			return 0, err
		}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.stones, nil
}

// sweep deletes the keys of aggregates with gravestones. The topic is locked.
func (r *Ring) sweep(ctx context.Context) error {
	r.mu.RLock()
	var records []connectors.Record
	for key := range r.late {
		records = append(records, connectors.Record{Topic: r.o.Topic, Key: []byte(key)})
	}
	r.mu.RUnlock()
	if len(records) == 0 {
		return nil
	}

	produce := r.client.Produce
	if len(r.next) > 1 { // partitions may have been added since the key was written
		produce = r.client.ProduceEverywhere
	}
	if err := produce(ctx, records); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	clear(r.late)
	return nil
}

// mostRenewed is the number of keys that are written at once.
const mostRenewed = 5000

// Tidy encrypts all keys with the first master key, and deletes those that were written after gravestones. Then the
// other master keys are no longer needed.
func (r *Ring) Tidy(ctx context.Context) error {
	r.tidying.Lock()
	defer r.tidying.Unlock()

	client, old, err := r.swept(ctx)
	if err != nil || old == 0 {
		return err
	}
	ends, err := client.AllOffsets(ctx, r.o.Topic)
	if err != nil {
		return err
	}

	var again []connectors.Record
	write := func() error {
		err := client.Produce(ctx, again)
		again = nil
		if err == nil { // keys that were erased meanwhile are there again
			_, _, err = r.swept(ctx)
		}
		return err
	}

	foreign := 0
	renew := func(records []connectors.Record) error {
		for i := range records {
			rec := &records[i]
			aggregate, id, err := parseRecordKey(rec.Key)
			if err != nil {
				return err
			}
			if e, known := r.get(nameOf(aggregate), id); rec.Value == nil || !known || id == (eventmodel.KeyID{}) || e.id != id {
				continue // it was deleted since
			}

			key, old, err := unwrap(r.masters, string(rec.Key), rec.Value)
			switch {
			case errors.Is(err, errMaster):
				foreign++
				continue
			case err != nil:
				return err
			case !old:
				continue
			}

			again = append(again, connectors.Record{
				Topic: r.o.Topic,
				Key:   append([]byte(nil), rec.Key...),
				Value: r.masters[0].wrap(string(rec.Key), key),
			})
		}

		if len(again) < mostRenewed {
			return nil
		}
		return write()
	}

	for p, end := range ends {
		if err := r.read(ctx, client, p, end.Start, end.End, renew); err != nil {
			return err
		}
	}

	if len(again) > 0 {
		err = write()
	}
	if err == nil {
		r.mu.Lock()
		r.old = foreign
		r.mu.Unlock()
	}
	return err
}

// swept reads new records, and deletes keys that were written after gravestones. It returns the client, and the number of keys that not
// the first master key has encrypted.
func (r *Ring) swept(ctx context.Context) (*kafka.Client, int, error) {
	r.topic.Lock()
	defer r.topic.Unlock()

	if err := r.refresh(ctx); err != nil {
		return nil, 0, err
	}
	if err := r.sweep(ctx); err != nil {
		return nil, 0, err
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.client, r.old, nil
}
