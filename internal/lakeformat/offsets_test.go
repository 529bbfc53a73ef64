package lakeformat

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOffsetsBelongToTheLakeOrToTheTableAroundThem(t *testing.T) {
	const ofLake, ofTable, similar = "_sluice/offsets/shop/t", "silver/t/_sluice/offsets/t", "my_sluice/offsets/t"

	for path, want := range map[string]string{ofLake: "", ofTable: "silver/t", similar: ""} {
		owner, _ := OwnerOfOffsets(path)
		expect.Equal(t, owner, want, path)
	}
	expect.Equal(t, WithoutOffsets([]string{ofLake, "silver/t", ofTable, similar}), []string{"silver/t", similar})
}
