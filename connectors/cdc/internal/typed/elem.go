package typed

// Elem returns the type of the elements of an array, or nil for other types.
func (t *Type) Elem() *Type {
	if t == nil || t.conv != convArray {
		return nil
	}
	return t.elem
}
