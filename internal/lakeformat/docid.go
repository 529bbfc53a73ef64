package lakeformat

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"
)

// This file defines how a table stores the _id of a MongoDB document.
//
// Decoders return an id in its strict form: an ObjectId is 24 hex digits, and anything else is relaxed extended JSON. A string has its
// quotes there, because the string "1" and the number 1 are different ids. That form does not join with the fields that refer to a
// document, so a table may have one of the forms below. In each, different ids still have different texts. Where a string looks like a
// number or an ObjectId, only one of the two can be bare: the type of the table's first id decides which.
//
// The forms are stored in tables, and must never change.

// The forms of a column _id.
const (
	// formOther is for a table whose first id is no string. Strings that look like a number or an ObjectId keep their quotes.
	formOther = "id:other"
	// formText is for a table whose first id is a string. Numbers are in canonical extended JSON, and strings that look like an ObjectId
	// keep their quotes.
	formText = "id:text"
	// formHex is for a table whose first id is a string that looks like an ObjectId. Numbers and ObjectIds are in canonical extended JSON.
	formHex = "id:hex"
	// formChosen is like formOther, for a table whose first id is a UUID, and whose sink has asked for text.
	formChosen = "id:uuid-as-text"
	// formUUID and formLegacyUUID are for a binary column whose first id is a UUID of the subtype 4 or 3. Those ids are their 16 bytes, as
	// in any other field. Other ids are the bytes of their strict form, with a space after it if that has 16 bytes, too.
	formUUID       = "id:binary-04"
	formLegacyUUID = "id:binary-03"
)

const uuidSize = 16

// IsDocumentIDForm reports whether the form of a column is one of an _id.
func IsDocumentIDForm(form string) bool {
	return form == formOther || form == formText || form == formHex || form == formChosen || IsBinaryDocumentID(form)
}

// IsBinaryDocumentID reports whether a form is that of a binary column.
func IsBinaryDocumentID(form string) bool { return form == formUUID || form == formLegacyUUID }

// DocumentIDChoice is what decides the form of a new column besides its first id.
type DocumentIDChoice struct {
	// Replaced is the form in the table that is rebuilt, or empty. It stays unless AsText has changed.
	Replaced string
	// AsText is set by silver.mongo.types=native-text-ids.
	AsText bool
}

// Form returns the form for a table whose first id is strict. usual is what the function Form has returned for that id.
func (c DocumentIDChoice) Form(usual, strict string) string {
	if IsDocumentIDForm(c.Replaced) && c.AsText == (c.Replaced == formChosen) {
		return c.Replaced
	}

	for _, form := range []string{formUUID, formLegacyUUID} {
		switch _, isUUID := uuidOf(strict, form); {
		case isUUID && c.AsText:
			return formChosen
		case isUUID:
			return form
		}
	}
	return usual
}

// uuidOf returns the bytes of an id if it is a UUID with the subtype of a binary form.
func uuidOf(strict, form string) (string, bool) {
	text, hasPrefix := strings.CutPrefix(strict, `{"$binary":{"base64":"`)
	text, hasSuffix := strings.CutSuffix(text, `","subType":"`+strings.TrimPrefix(form, "id:binary-")+`"}}`)
	if !hasPrefix || !hasSuffix {
		return "", false
	}
	data, err := base64.StdEncoding.DecodeString(text)
	return string(data), err == nil && len(data) == uuidSize
}

func storedBytes(strict, form string) string {
	if data, isUUID := uuidOf(strict, form); isUUID {
		return data
	}
	if len(strict) == uuidSize {
		return strict + " "
	}
	return strict
}

// DocumentIDForm returns the form for a table whose first id is strict.
func DocumentIDForm(strict string) string {
	text, isString := unquote(strict)
	switch {
	case !isString:
		return formOther
	case isObjectID(text):
		return formHex
	}
	return formText
}

// IsIntegerID reports whether a column of the given form stores an id as the digits of an integer.
func IsIntegerID(strict, form string) bool {
	_, err := strconv.ParseInt(strict, 10, 64)
	return err == nil && form == formOther && !isObjectID(strict)
}

// StoredDocumentID returns the text or the bytes that a column of the given form has for an id in its strict form.
func StoredDocumentID(strict, form string) string {
	if IsBinaryDocumentID(form) {
		return storedBytes(strict, form)
	}
	if form == formChosen {
		form = formOther
	}

	text, isString := unquote(strict)
	switch {
	case !isString:
		return otherType(strict, form)
	case isObjectID(text):
		if form != formHex {
			return strict
		}
	case isNumber(text):
		if form == formOther {
			return strict
		}
	case looksLikeJSON(text):
		return strict
	}

	return text
}

// otherType returns the text for an id that is no string.
func otherType(strict, form string) string {
	switch {
	case isObjectID(strict):
		if form == formHex {
			return `{"$oid":"` + strict + `"}`
		}
	case form == formOther || !isNumber(strict):
	case strings.ContainsAny(strict, ".eE"):
		return `{"$numberDouble":"` + strict + `"}`
	default:
		return `{"$numberLong":"` + strict + `"}`
	}

	return strict
}

// unquote returns the value of a JSON string.
func unquote(strict string) (string, bool) {
	if len(strict) < 2 || strict[0] != '"' {
		return "", false
	}
	if !strings.Contains(strict, `\`) {
		return strict[1 : len(strict)-1], true
	}
	var text string
	err := json.Unmarshal([]byte(strict), &text)
	return text, err == nil
}

func isObjectID(text string) bool {
	return len(text) == 24 && strings.Trim(text, "0123456789abcdef") == ""
}

func isNumber(text string) bool {
	return text != "" && strings.Trim(text, "0123456789+-.eE") == "" && json.Valid([]byte(text))
}

// looksLikeJSON reports whether a text could be taken for a quoted string, a document, a boolean or null.
func looksLikeJSON(text string) bool {
	switch text {
	case "true", "false", "null", "{}":
		return true
	}
	return strings.HasPrefix(text, `"`) || strings.HasPrefix(text, `{"`)
}
