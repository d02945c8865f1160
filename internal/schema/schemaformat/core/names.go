package core

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
)

// CheckNames rejects an object in valid JSON that has two members of one name. Parsers disagree on
// which of them counts, so one program could check a value while another reads a different one.
func CheckNames(text []byte) error {
	anyString := jsontext.AllowInvalidUTF8(true)
	if jsontext.Value(text).IsValid(anyString) {
		return nil
	}

	// IsValid allocates nothing, but does not say where the fault is.
	_, err := jsontext.NewDecoder(bytes.NewBuffer(text), anyString).ReadValue()
	fault, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok || fault.Err != jsontext.ErrDuplicateName {
		return syntaxError(text)
	}
	return At(string(text[:fault.ByteOffset]), fmt.Errorf("the key %.200q appears twice in one object; remove one", fault.JSONPointer.LastToken()))
}
