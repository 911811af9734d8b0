package wire

// Parameter is a parameter of a prepared statement. Members exchange it as JSON.
type Parameter struct {
	Type     byte `json:"type"`
	Unsigned bool `json:"unsigned,omitempty"`
	Null     bool `json:"null,omitempty"`
	// Value is encoded as in COM_STMT_EXECUTE, including the length prefix if the type has one.
	Value []byte `json:"value,omitempty"`
}
