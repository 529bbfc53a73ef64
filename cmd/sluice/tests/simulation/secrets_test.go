package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/testkit/parquetpages"
)

// All values of the masked column and of the excluded one contain these words.
const (
	maskedWord   = "MASKED@"
	excludedWord = "EXCLUDED#"
)

// checkHidden returns an error if an object has an excluded value, or has a masked one outside bronze.
func checkHidden(key string, data []byte) (err error) {
	mayHaveThem := func(name kind) bool { return strings.Contains(key, string(name)) }
	if slices.ContainsFunc([]kind{masked, part, secret, "gold/", "_dead_letters"}, mayHaveThem) {
		data, err = unpack(data)
	}

	switch {
	case bytes.Contains(data, []byte(excludedWord)):
		return errors.New("it has a value of the excluded column")
	case bytes.Contains(data, []byte(maskedWord)) && !strings.HasPrefix(key, "bronze/"):
		return errors.New("it has a readable value of the masked column")
	}

	return err
}

// checkStaysErased returns an error if a new object has a row whose erasure is done. The caller holds w.mu.
func (w *world) checkStaysErased(data []byte) error {
	if len(w.erased) == 0 {
		return nil
	}
	data, err := unpack(data)
	for _, note := range w.erased {
		if bytes.Contains(data, []byte(note)) {
			return fmt.Errorf("it brings back %s, which was erased", note)
		}
	}

	return err
}

// checkErased searches the whole lake for the rows that were erased.
func (w *world) checkErased() {
	if len(w.erased) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	for info, err := range w.lake.List(w.t.Context(), "", "") {
		w.must(err)
		data, err := w.lake.Get(w.t.Context(), info.Key)
		w.must(err)
		data, err = unpack(data)
		w.must(err)

		for _, note := range w.erased {
			if bytes.Contains(data, []byte(note)) {
				w.fatal("%s was erased, but is in %s, which was written at %v", note, info.Key, info.ModTime.Sub(w.began))
			}
		}
	}
}

// unpack returns an object followed, if it is a Parquet file, by its decompressed pages. These include dictionaries and deleted rows.
func unpack(data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, []byte("PAR1")) {
		return data, nil
	}
	return parquetpages.Unpack(data)
}
