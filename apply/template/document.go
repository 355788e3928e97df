package template

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	yamlfile "lattice/apply/yaml"
)

// This file edits YAML as nodes, so that the user's copy keeps the order and the comments.

// Limits of a document whose aliases have been replaced.
const (
	maxDocumentBytes = 8 << 20
	bytesPerNode     = 150
	maxDepth         = 50
)

// parseDocument returns the top mapping of a Compose file. It has no aliases, so a change to one service affects no other.
func parseDocument(text string) (*yaml.Node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return nil, fmt.Errorf("its Compose file is invalid: %s", yamlfile.Reword(err))
	}
	if len(document.Content) == 0 {
		return nil, errors.New("it has no Compose file")
	}

	budget := maxDocumentBytes
	root := inline(document.Content[0], 0, &budget)
	if budget < 0 {
		return nil, errors.New("its Compose file is too large or too deeply nested")
	}
	if get(root, "services").Kind != yaml.MappingNode {
		return nil, errors.New("its Compose file has no services")
	}
	root.HeadComment = cmp.Or(root.HeadComment, document.HeadComment)
	return root, nil
}

// inline returns a copy of n without aliases and merge keys. The copy is incomplete if budget has become negative.
func inline(n *yaml.Node, depth int, budget *int) *yaml.Node {
	n = cmp.Or(n.Alias, n)
	*budget -= bytesPerNode + len(n.Value) + len(n.Tag) + len(n.HeadComment) + len(n.LineComment) + len(n.FootComment)
	if *budget < 0 || depth > maxDepth {
		*budget = -1
		return &yaml.Node{}
	}

	result := *n
	result.Anchor = ""
	result.Content = nil
	for _, child := range n.Content {
		result.Content = append(result.Content, inline(child, depth+1, budget))
	}

	merged := get(&result, "<<")
	remove(&result, "<<")
	for _, base := range append(items(merged), merged) {
		for key, value := range entries(base) {
			if get(&result, key).IsZero() {
				set(&result, key, value)
			}
		}
	}
	return &result
}

func encodeDocument(root *yaml.Node) (string, error) {
	eachScalar(root, func(n *yaml.Node) {
		// The encoder doesn't preserve folded text, or blocks that begin with white space.
		switch {
		case n.Tag == "!!null" && n.Value == "":
			n.Value = "null" // it would become '' between braces
		case strings.TrimLeft(n.Value, " \t\r\n") != n.Value:
			n.Style = yaml.DoubleQuotedStyle
		case n.Style == yaml.FoldedStyle:
			n.Style = yaml.LiteralStyle
		}
	})

	text, err := yamlfile.Encode(root)
	return string(text), err
}

// entries yields the keys and values of a mapping, and nothing for other nodes.
func entries(n *yaml.Node) iter.Seq2[string, *yaml.Node] {
	return func(yield func(string, *yaml.Node) bool) {
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i].Value, n.Content[i+1]) {
				return
			}
		}
	}
}

// items returns the items of a sequence, and nothing for other nodes.
func items(n *yaml.Node) []*yaml.Node {
	if n.Kind != yaml.SequenceNode {
		return nil
	}
	return slices.Clone(n.Content)
}

// get returns the value of a key, or a zero node.
func get(n *yaml.Node, key string) *yaml.Node {
	for name, value := range entries(n) {
		if name == key {
			return value
		}
	}
	return &yaml.Node{}
}

func set(n *yaml.Node, key string, value *yaml.Node) {
	if old := get(n, key); !old.IsZero() {
		*old = *value
		return
	}
	n.Content = append(n.Content, scalar(key), value)
}

func remove(n *yaml.Node, key string) {
	if i := slices.Index(n.Content, get(n, key)); i > 0 {
		n.Content = slices.Delete(n.Content, i-1, i+1)
	}
}

// ensure returns the value of a key, after creating it unless it has that kind.
func ensure(n *yaml.Node, key string, kind yaml.Kind) *yaml.Node {
	if get(n, key).Kind != kind {
		set(n, key, &yaml.Node{Kind: kind})
	}
	return get(n, key)
}

func addItem(n *yaml.Node, key string, item *yaml.Node) {
	list := ensure(n, key, yaml.SequenceNode)
	list.Content = append(list.Content, item)
}

// removeItem also removes the key of a list that becomes empty.
func removeItem(n *yaml.Node, key string, item *yaml.Node) {
	list := get(n, key)
	list.Content = slices.DeleteFunc(list.Content, func(other *yaml.Node) bool { return other == item })
	if len(list.Content) == 0 {
		remove(n, key)
	}
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

func mapping(keysAndValues ...string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, text := range keysAndValues {
		n.Content = append(n.Content, scalar(text))
	}
	return n
}

func eachScalar(n *yaml.Node, visit func(*yaml.Node)) {
	if n.Kind == yaml.ScalarNode {
		visit(n)
	}
	for _, child := range n.Content {
		eachScalar(child, visit)
	}
}
