package awsid

import "testing"

func TestRegionCannotNameAnotherHost(t *testing.T) {
	for region, valid := range map[string]bool{"eu-central-1": true, "example.invalid/": false, "example.invalid#": false} {
		if _, err := New(Config{Region: region}).Region(t.Context()); (err == nil) != valid {
			t.Errorf("%s: %v", region, err)
		}
	}
}
