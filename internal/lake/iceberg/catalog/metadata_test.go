package catalog

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestUpdatesRemovePropertiesAndChooseSortOrders(t *testing.T) {
	t.Parallel()

	for chosen, want := range map[int]string{lastAdded: `"default-sort-order-id":4`, 0: `"default-sort-order-id":0`} {
		got := string(expect.Must(ApplyUpdates([]byte(`{"properties":{"a":"1","b":"2"},"sort-orders":[{"order-id":0}]}`), []object{
			{"action": "remove-properties", "removals": []string{"b"}},
			{"action": "add-sort-order", "sort-order": object{"order-id": 4}},
			{"action": "set-default-sort-order", "sort-order-id": chosen},
		})))

		expect.Contains(t, got, `"properties":{"a":"1"}`)
		expect.Contains(t, got, want)
	}
}
