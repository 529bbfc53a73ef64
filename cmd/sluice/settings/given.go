package settings

// Given returns the values that the file, the environment and the flags set, by name. It omits defaults.
func (src Sources) Given() (map[string]string, error) {
	inForce, _, err := src.merge()
	given := map[string]string{}
	for name, s := range inForce {
		if s.where != "default" {
			given[name] = s.value
		}
	}
	return given, err
}
