package rpc

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"sluice.io/sluice/connectors/eventmodel"
)

// TestNumbersKeepTheirDigits checks that numbers that a Struct cannot represent are also sent as text.
func TestNumbersKeepTheirDigits(t *testing.T) {
	t.Parallel()
	for number, fits := range map[string]bool{
		"0":                              true,
		"-7":                             true,
		"100":                            true,
		"0.1":                            true,
		"10.50":                          true,
		"1e3":                            true,
		"-0.000120":                      true,
		"9007199254740992":               true,
		"9007199254740993":               false,
		"123456789012345678901234567890": false,
		"0.12345678901234567891":         false,
		"1e400":                          false,
		"-1e400":                         false,
		"1e-400":                         false,
	} {
		s, written := structOf([]byte(`{"n": [` + number + `]}`))
		if (written == "") != fits {
			t.Errorf("%s: beside the struct there is %q", number, written)
		}
		if _, err := s.MarshalJSON(); err != nil {
			t.Errorf("%s can't be answered as JSON: %v", number, err)
		}
	}
}

// TestDeepDataFitsProtobuf checks that a deeply nested event is within the limit of Protobuf's libraries, and complete as text.
func TestDeepDataFitsProtobuf(t *testing.T) {
	t.Parallel()
	for depth, asText := range map[int]bool{maxDepth: false, maxDepth + 1: true, 300: true} {
		data := strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth)
		e := eventOf(&eventmodel.Event{Data: []byte(data), Metadata: []byte(data)}, "")
		wire, err := proto.Marshal(e)
		if err == nil {
			err = proto.UnmarshalOptions{RecursionLimit: 100}.Unmarshal(wire, e)
		}
		if err != nil || (e.GetDataJson() == data) != asText {
			t.Errorf("depth %d: data_json has %d bytes, %v", depth, len(e.GetDataJson()), err)
		}
	}
}
