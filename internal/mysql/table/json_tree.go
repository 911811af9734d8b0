package table

// JSONNode is a value in a JSON document of a Row.
type JSONNode struct {
	// Key is the name of an object member, and Text is the value. Both are JSON text.
	Key, Text []byte
	// Code is the type code of a scalar, which distinguishes types with the same text, such as
	// DECIMAL and DOUBLE; see scalarTypes. It is not used for strings, true, false and null.
	Code     byte
	Children []JSONNode
}

// ParseJSON parses the value of a JSON column in a Row.
func ParseJSON(v []byte) (JSONNode, error) {
	root, err := parseDocument(v)
	if err != nil {
		return JSONNode{}, err
	}
	return root.node(), nil
}

func (v *jsonValue) node() JSONNode {
	n := JSONNode{Key: v.key, Text: v.text, Code: v.typeCode()}
	for i := range v.children {
		n.Children = append(n.Children, v.children[i].node())
	}
	return n
}
