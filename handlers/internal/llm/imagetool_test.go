package llm

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestUnreportedImagesAreEstimatedOnce(t *testing.T) {
	const (
		usage     = `"usage":{"input_tokens":3,"input_tokens_details":{}}`
		reported  = `"tool_usage":{"image_gen":{"output_tokens":7}},`
		zero      = `"tool_usage":{"image_gen":{"output_tokens":0}},`
		failed    = `{"type":"image_generation_call","status":"failed"}`
		added     = `data: {"type":"response.output_item.added","item":{"type":"image_generation_call"}}` + "\n\n"
		hasFailed = `data: {"type":"response.output_item.done","item":` + failed + "}\n\n"
	)
	result := `"result":"` + strings.Repeat("A", 2*maxMemberSize) + `"`
	image := `{"type":"image_generation_call","status":"completed",` + result + `}`
	typeLast := `{` + result + `,"status":"completed","type":"image_generation_call"}`

	response := func(members string, items ...string) string {
		return `{"output": [` + strings.Join(items, ", ") + `],` + members + usage + `}`
	}
	event := func(response string) string { return `data: {"response":` + response + "}\n\n" }

	for name, tt := range map[string]struct {
		body string
		want int
	}{
		"text":                     {response("", `{"type":"message"}`), 0},
		"two images and a failure": {response("", image, failed, image), 12000},
		"the type after the image": {response("", typeLast, typeLast), 12000},
		"reported":                 {response(reported, image), 7},
		"reported as zero":         {response(zero, image), 0},
		"announced and listed":     {added + added + event(response("", image, failed)), 6000},
		"only announced":           {added + added + hasFailed + event(response("")), 6000},
		"only listed":              {event(response("", image)), 6000},
		"zero in the first event":  {event(`{`+zero+`"usage":null}`) + added + event(response("")), 6000},
		"reported in a stream":     {added + event(response(reported, image)), 7},
	} {
		for _, size := range []int{7, len(tt.body)} {
			counts := &responseCounts{hasPrices: true}
			var reader io.WriteCloser = &objectReader{counts: counts}
			if strings.HasPrefix(tt.body, "data:") {
				reader = &eventReader{counts: counts}
			}

			for part := range slices.Chunk([]byte(tt.body), size) {
				reader.Write(part)
			}
			reader.Close()

			if got := counts.imageTokens().output; got != tt.want {
				t.Errorf("%s, in parts of %d bytes: got %d image tokens, want %d", name, size, got, tt.want)
			}
		}
	}
}
