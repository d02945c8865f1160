package protobuf

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// homeOf returns the file whose messages a schema's payloads name. A file without messages and with one
// public import stands for that import.
func homeOf(file protoreflect.FileDescriptor) protoreflect.FileDescriptor {
	if imports := reexported(file); len(imports) == 1 {
		return homeOf(imports[0])
	}
	return file
}

// reexported returns the public imports of a file without messages, and nil for any other file.
func reexported(file protoreflect.FileDescriptor) (files []protoreflect.FileDescriptor) {
	if file.Messages().Len() > 0 {
		return nil
	}

	for imported := range each(file.Imports()) {
		if imported.IsPublic {
			files = append(files, imported.FileDescriptor)
		}
	}
	return files
}

// reexportedMessages returns the outermost messages that a file without messages passes on, directly or not.
func reexportedMessages(file protoreflect.FileDescriptor) (messages []protoreflect.MessageDescriptor) {
	visited := map[string]bool{}
	queue := reexported(file)
	for i := 0; i < len(queue); i++ {
		if visited[queue[i].Path()] {
			continue
		}
		visited[queue[i].Path()] = true

		messages = slices.AppendSeq(messages, each(queue[i].Messages()))
		queue = append(queue, reexported(queue[i])...)
	}
	return messages
}
