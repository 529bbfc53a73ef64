package phrase

import (
	"strings"
	"testing"
)

func TestTheMessagesOfEarlierReleasesAreRecognized(t *testing.T) {
	for message, phrases := range map[string][]string{
		"the value was framed for a schema registry: set value.converter":                   {Framed},
		"schema 7 does not exist in the registry. Once it does, retry the dead letter":      {NotInRegistry},
		"the event has no key, but the table's key is (id)":                                 {EventHasNoKey},
		"the event has (a) but not id, a column of silver.keys (id)":                        {EventHas, ColumnOfTheKey},
		"record t-0-1 is a dead letter, and errors.tolerance is none: its error class is":   {StopsAtLetter},
		"the topic was deleted and created again":                                           {Recreated},
		"waiting to retry: waiting for a table":                                             {WaitingToRetry, WaitingForTable},
		"its task is RUNNING: stalled: no progress since":                                   {TaskIs, NoProgressSince},
		"connector a already writes the table t, and a table has one writer":                {OneWriter},
		"every record becomes a dead letter: most records become dead letters":              {OnlyLetters, MostlyLetters},
		"connector a, which writes t, is paused":                                            {WhichWrites},
		"has the notice a: its input may also be stale or wrong, because":                   {HasTheNotice, InputMayAlso},
		"a in table.include.list matches no table":                                          {MatchesNo},
		"no such key; did you mean topics?":                                                 {NoSuchKey},
		"a is not a key of LakehouseSink and is ignored":                                    {NotAKeyOf},
		"kafka.a is a node setting and is ignored here":                                     {NodeSetting},
		"For the topic t: remove this property, or use another format (its own value is a)": {ForTopic, NotAppended, OwnValueIs},
	} {
		for _, phrase := range phrases {
			if !strings.Contains(message, phrase) {
				t.Errorf("%q is not in %q", phrase, message)
			}
		}
	}
}
