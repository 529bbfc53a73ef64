package eventkeys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/eventmodel"
)

// recordVersion is the first byte of all values. It is followed by the id of the master key and the output of
// eventmodel.Cipher. In a gravestone nothing follows the id.
const recordVersion = 1

// master is a key that encrypts keys.
type master struct {
	id [4]byte
	eventmodel.Cipher
}

// masterOf derives a master key from a text.
func masterOf(text string) master {
	text = strings.TrimSpace(text)
	id := sha256.Sum256([]byte("sluice: id of the master key\n" + text))
	key := sha256.Sum256([]byte("sluice: master key\n" + text))
	c, err := eventmodel.NewCipher(key[:])
	if err != nil {
		panic(err) // the size is right
	}
	return master{id: [4]byte(id[:4]), Cipher: c}
}

// recordKey names a key of an aggregate; the zero id is that of its gravestone.
func recordKey(aggregate string, id eventmodel.KeyID) string {
	text, _ := id.MarshalText() // which never fails
	return aggregate + "#" + string(text)
}

func parseRecordKey(key []byte) (aggregate string, id eventmodel.KeyID, err error) {
	at := len(key) - 2*len(id) - 1
	if at < 1 || key[at] != '#' {
		return "", id, fmt.Errorf("%q is not a valid key name", key)
	}
	return string(key[:at]), id, id.UnmarshalText(key[at+1:])
}

// wrap encrypts a key for its record.
func (m *master) wrap(record string, key []byte) []byte {
	return append(append([]byte{recordVersion}, m.id[:]...), m.Encrypt(key, "key", record)...)
}

// errMaster: a key was encrypted by a master key that is not configured.
var errMaster = errors.New("the master key is not among those of events.personal.secret")

// unwrap is the inverse. old reports that it was not the first of the master keys.
func unwrap(masters []master, record string, value []byte) (key []byte, old bool, err error) {
	if len(value) < 1+len(master{}.id) || value[0] != recordVersion {
		return nil, false, fmt.Errorf("the record of key %s was written by a newer release of Sluice, or by another program", record)
	}
	for i := range masters {
		if m := &masters[i]; string(m.id[:]) == string(value[1:1+len(m.id)]) {
			key, err = m.Decrypt(value[1+len(m.id):], "key", record)
			return key, i > 0, err
		}
	}

	return nil, true, fmt.Errorf("%w: its id is %x", errMaster, value[1:5])
}
