package reimport

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const tagPrefix = "import:"

// Mark records that the import has made the imported resources. One that is stored already gets the marks that it has
// there, so that marks alone never make it differ.
func (im *Import) Mark(imported []resource.Object) {
	for _, obj := range imported {
		old := im.storedByKey[obj.Key()]
		name := im.name
		if old != nil {
			name = importNameOf(old)
		}

		consumer, isConsumer := obj.(*resource.Consumer)
		tags := tagsOf(obj)
		switch {
		case isConsumer && name != "":
			setData(consumer, "import", name)
		case old == nil:
			*tags = append(withoutImportName(*tags), tagPrefix+name)
		case slices.Equal(withoutMarks(*tags), withoutMarks(*tagsOf(old))):
			*tags = *tagsOf(old)
		}
	}
}

func withoutImportName(tags []string) []string {
	return slices.DeleteFunc(slices.Clone(tags), func(tag string) bool { return strings.HasPrefix(tag, tagPrefix) })
}

// withoutMarks returns tags without those that imports add for their own use, such as import-digest.
func withoutMarks(tags []string) []string {
	isMark := func(tag string) bool { return strings.HasPrefix(tag, "import-") }
	return slices.DeleteFunc(withoutImportName(tags), isMark)
}

// RecordUsernames records the username in Kong of each imported consumer that has another name here. A project would
// name such a consumer differently, and adopts it by that record. usernames is as for [CopyStoredSettings].
func RecordUsernames(imported []resource.Object, usernames map[string]string) {
	for _, consumer := range OfType[*resource.Consumer](imported) {
		if username := usernames[consumer.Name]; username != consumer.Name {
			setData(consumer, "importUsername", username)
		}
	}
}

// RecordAdopted records the usernames of the consumers that keep their names in a project, for its later imports.
// adopted has those usernames by name.
func RecordAdopted(imported []resource.Object, adopted map[string]string) {
	for _, consumer := range OfType[*resource.Consumer](imported) {
		if username, ok := adopted[consumer.Name]; ok {
			setData(consumer, "importUsername", username)
		}
	}
}

// StoredUsernames has an entry for each stored consumer, by its name: the username in Kong for which an import without
// a project has made it, or "" if none has.
func StoredUsernames(stored []resource.Object) map[string]string {
	usernames := map[string]string{}
	for _, consumer := range OfType[*resource.Consumer](stored) {
		username := usernameOf(consumer)
		if username == "" && importNameOf(consumer) != "" {
			username = consumer.Name
		}
		usernames[consumer.Name] = username
	}
	return usernames
}

// usernameOf returns the username that an import has recorded because it differs from the name, or "".
func usernameOf(consumer *resource.Consumer) string {
	var data struct{ ImportUsername string }
	_ = json.Unmarshal(consumer.Data, &data) // other data has no username
	return data.ImportUsername
}

// tagsOf returns a pointer to the tags that hold an import's mark. A consumer has its mark in its data instead, because
// its tags grant access, so it gets a pointer to an unused list.
func tagsOf(obj resource.Object) *[]string {
	switch obj := obj.(type) {
	case *resource.Route:
		return &obj.Tags
	case *resource.Service:
		return &obj.Tags
	case *resource.Module:
		return &obj.Tags
	case *resource.Secret:
		return &obj.Tags
	case *resource.APIKey:
		return &obj.Tags
	}
	return new([]string)
}

// importNameOf returns the name of the import that has marked a resource, or "".
func importNameOf(obj resource.Object) string {
	var data struct{ Import string }
	if consumer, ok := obj.(*resource.Consumer); ok {
		_ = json.Unmarshal(consumer.Data, &data) // other data has no mark
	}
	for _, tag := range *tagsOf(obj) {
		if name, ok := strings.CutPrefix(tag, tagPrefix); ok {
			return name
		}
	}
	return data.Import
}

// setData sets a member of a consumer's data, unless that is not an object.
func setData(consumer *resource.Consumer, name, value string) {
	data := map[string]json.RawMessage{}
	if consumer.Data == nil || (json.Unmarshal(consumer.Data, &data) == nil && data != nil) {
		data[name], _ = resource.MarshalUnescaped(value)
		consumer.Data, _ = resource.MarshalUnescaped(data) // it comes from JSON
	}
}

// dataWithoutImportMark returns the data of a consumer without what an import has recorded there.
func dataWithoutImportMark(consumer *resource.Consumer) json.RawMessage {
	var members map[string]json.RawMessage
	if importNameOf(consumer) == "" || json.Unmarshal(consumer.Data, &members) != nil {
		return consumer.Data
	}

	delete(members, "import")
	delete(members, "importUsername")
	if len(members) == 0 {
		return nil
	}
	data, _ := resource.MarshalUnescaped(members) // it comes from JSON
	return data
}
