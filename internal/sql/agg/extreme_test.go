package agg

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestExtremesTakeWhatTheyKeep checks that values that are no longer among the largest do not use memory.
func TestExtremesTakeWhatTheyKeep(t *testing.T) {
	t.Parallel()
	for _, kind := range []schema.Kind{schema.Long, schema.String} {
		a, err := New("max", false, schema.Of(kind), 3)
		if err != nil {
			t.Fatal(err)
		}

		a.Grow(1)
		add := func(i int, sign int64) {
			v := vec.New(schema.Of(kind), 1)
			if kind == schema.Long {
				v.Ints[0] = int64(i)
			} else {
				v.Strs[0] = strings.Repeat("x", 100) + fmt.Sprintf("%09d", i)
			}
			if err := a.Add([]int32{0}, v, sign); err != nil {
				t.Fatal(err)
			}
		}

		for i := range 10 {
			add(i, 1)
		}
		after10 := a.Bytes()
		for i := 10; i < 1000; i++ {
			add(i, 1)
		}

		if a.Bytes() != after10 {
			t.Errorf("%s: %d bytes after 10 values, %d after 1000", schema.Of(kind), after10, a.Bytes())
		}
		add(999, -1)
		if a.Bytes() >= after10 {
			t.Errorf("%s: %d bytes with one value less", schema.Of(kind), a.Bytes())
		}
	}
}

func TestAnExtremeOfAnyTypeSurvivesDeletesWhileItRemembersAValue(t *testing.T) {
	t.Parallel()

	group := []int32{0}
	for typeName, value := range map[string]func(byte) connectors.Value{
		"long":          func(n byte) connectors.Value { return connectors.Int(schema.Long, int64(n)) },
		"double":        func(n byte) connectors.Value { return connectors.Float(float64(n)) },
		"decimal(30,0)": func(n byte) connectors.Value { return connectors.Dec(string([]byte{n}), 0) },
		"string":        func(n byte) connectors.Value { return connectors.Text(fmt.Sprint(n)) },
	} {
		typ := expect.Must(schema.ParsePrimitive(typeName))
		column := func(n byte) *vec.Vec {
			v, _ := vec.ValueOf(value(n), typ)
			return v
		}

		for name, remembered := range map[string][]byte{"min": {1, 2}, "max": {5, 4}} {
			a := expect.Must(New(name, false, typ, len(remembered)))
			a.Grow(1)
			for _, n := range []byte{3, 1, 5, 4, 2} {
				expect.NoError(t, a.Add(group, column(n), 1))
			}

			for _, n := range remembered {
				expect.Equal(t, expect.Must(a.Result(group)).Value(0), column(n).Value(0), name, typeName)
				expect.NoError(t, a.Add(group, column(n), -1))
			}

			_, err := a.Result(group)
			expect.Error(t, err, ErrSpent.Error(), name, typeName)
		}
	}
}
