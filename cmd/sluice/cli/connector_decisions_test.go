package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAMaskForAllTablesIsAddedToEveryListThatApplies(t *testing.T) {
	t.Parallel()
	ofA, ofB := config.OverrideKey("a", config.MaskKey), config.OverrideKey("b", config.MaskKey)
	for salt, want := range map[string][]string{
		config.SaltKey:                          {config.MaskKey, ofA, ofB},
		config.OverrideKey("a", config.SaltKey): {ofA, ofB},
	} {
		got := maskLists(map[string]string{salt: "s", ofA: "mail", ofB: "phone", config.OverrideKey("c", config.ExcludeKey): "pin"})
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("with %s, the lists are %v, want %v", salt, got, want)
		}
	}
}

func TestApprovingThePresentColumnsLeavesOutAllThatMayBeHidden(t *testing.T) {
	t.Parallel()
	got := presentColumns([]apitypes.Column{
		{Topic: "a", Name: "id", Bronze: "stored", Silver: "shown"},
		{Topic: "a", Name: "*", Bronze: "stored", Silver: "shown"},
		{Topic: "a", Name: "mail", Bronze: "stored", Silver: "masked"},
		{Topic: "a", Name: "copy", Bronze: "stored", Silver: "held", Reason: "it may be mail"},
		{Topic: "b", Name: "phone", Bronze: "held", Silver: "held"},
		{Topic: "b", Name: "new", Bronze: "stored", Silver: "held"},
	})
	if !slices.Equal(got, []string{"a.id", "b.new"}) {
		t.Errorf("the approvals are %v", got)
	}
}

const (
	shopColumnsRoute = "GET /sluice/v1/connectors/shop/columns"
	shopConfigRoute  = "GET /connectors/shop/config"
	shopPatchRoute   = "PATCH /connectors/shop/config"
)

// userColumns has a column in each state. The sink of reviewingNode has approved id, copy and pin.
var userColumns = []apitypes.Column{
	{Topic: "users", Name: "id", Bronze: "stored", Silver: "shown", DecidedBy: approval.ApprovedKey},
	{Topic: "users", Name: "phone", Bronze: "stored", Silver: "held"},
	{Topic: "users", Name: "copy", Bronze: "stored", Silver: "held", Reason: "it may be mail"},
	{Topic: "users", Name: "alias", Bronze: "stored", Silver: "held", Reason: "it may be name"},
	{Topic: "users", Name: "pin", Bronze: "held", Silver: "held", Reason: "it may be erased"},
	{Topic: "address", Name: "address", Bronze: "stored", Silver: "shown", Members: []string{"address.street"}},
}

func reviewingNode(columns any) *scriptedNode {
	return newScriptedNode(script{
		shopColumnsRoute: {columns},
		shopConfigRoute:  {map[string]string{approval.ApprovedKey: "users.id, users.copy, users.pin"}},
		shopPatchRoute:   {"{}"},
	})
}

func TestEachDecisionIsAddedToItsListAndSaysWhatItDoesNotAchieve(t *testing.T) {
	t.Parallel()

	const approved = "columns.approved=users.id,users.copy,users.pin"

	for flags, c := range map[string]struct {
		patch    string
		warnings []string
	}{
		"--approve users.id,users.pin,*.alias":    {approved + ",*.alias", nil},
		"--approve users.copy:moved":              {approved + ",users.copy:moved", nil},
		"--approve-present --approve users.alias": {approved + ",users.alias,users.phone,address.address", nil},
		"--approve users.id,users.copy,users.pin": {approved, []string{"because it may be mail. To show it, use --approve users.copy:moved"}},
		"--approve users.fax,users.tel":           {approved + ",users.fax,users.tel", []string{"users.fax matches no", "users.tel matches no"}},
		"--approve users.ph*,users.*s":            {approved + ",users.ph*,users.*s", []string{"ph* also approves", "*s also approves"}},
		"--mask phone,address.zip":                {"silver.columns.mask=phone,address.zip", nil},
		"--mask users_id":                         {"silver.columns.mask=users_id", []string{"users_id matches no present column"}},
		"--lift-erasure 20250131-100000-a":        {"columns.erasure.lifted=20250131-100000-a", nil},
		"--extend-erasure users.pin":              {"columns.erasure.extended=users.pin", nil},
		"--extend-erasure *.id,*.fax,*.phone": {"columns.erasure.extended=*.id,*.fax,*.phone", []string{
			"*.fax matches no", "values of id in users remain", "`sluice table erase TABLE --column phone`",
		}},
	} {
		n := reviewingNode(userColumns)
		out := n.run(t, exitOK, "connector columns shop "+flags)
		key, value, _ := strings.Cut(c.patch, "=")

		expect.Equal(t, n.bodies[shopPatchRoute], fmt.Sprintf("{%q:%q}", key, value), flags)
		expect.Equal(t, strings.Count(out, "warning:"), len(c.warnings), flags, out)
		wantParts(t, out, append(c.warnings, c.patch)...)
	}
}

func TestADecisionNeedsTheColumnsOnlyToApproveThePresentOnes(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		columns        any
		code           int
		flags, printed string
	}{
		{errRestarting, exitOK, "--mask phone", "the names were not checked: the node is restarting"},
		{errRestarting, exitFailure, "--approve-present", "the node is restarting"},
		{"[]", exitOK, "--mask phone -o json", `"silver.columns.mask": "phone"`},
		{"[]", exitFailure, "--approve-present", "its columns are unknown"},
		{userColumns, exitFailure, "--mask users.phone", "would mask nothing"},
	} {
		n := reviewingNode(c.columns)
		wantParts(t, n.run(t, c.code, "connector columns shop "+c.flags), c.printed)
		expect.Equal(t, n.bodies[shopPatchRoute] != "", c.code == exitOK, c.flags)
	}
}

func TestWithoutADecisionTheColumnsAreListed(t *testing.T) {
	t.Parallel()

	n := reviewingNode(userColumns)
	wantParts(t, n.run(t, exitOK, "connector columns shop -o json"), `"reason": "it may be mail"`)
	wantParts(t, n.run(t, exitOK, "connector columns shop"),
		"TOPIC COLUMN BRONZE SILVER DECIDED BY users id stored shown columns.approved users phone stored held -", "shown, except address.street")
}

func TestOnlyAReviewThatHoldsAColumnWarns(t *testing.T) {
	t.Parallel()

	const put, advice = "connector put shop --patch columns.new=", "`sluice connector columns shop --approve-present`"

	wantParts(t, reviewingNode(userColumns).run(t, exitOK, put+"review"), advice)
	wantParts(t, reviewingNode(userColumns).run(t, exitOK, put+"allow"), "!"+advice)
	wantParts(t, reviewingNode(userColumns[2:]).run(t, exitOK, put+"review"), "!"+advice)
}
