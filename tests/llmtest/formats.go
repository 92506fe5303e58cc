package llmtest

import (
	"encoding/json"
	"strings"
	"time"
)

const (
	word = "word "
	// arguments are those of every tool call. They look like token counts.
	arguments = `{"usage":{"input_tokens":1,"output_tokens":1,"prompt_tokens":1}}`
)

func (x *exchange) text() string { return strings.Repeat(word, x.words) }

func (x *exchange) chat() {
	t := x.tokens
	usage := object{
		"prompt_tokens": t.Input, "completion_tokens": t.Output, "total_tokens": t.Input + t.Output,
		"prompt_tokens_details":     object{"cached_tokens": t.Cached},
		"completion_tokens_details": object{"reasoning_tokens": 64},
	}

	message, finish := object{"role": "assistant", "content": x.text()}, "stop"
	if x.Tools != nil {
		call := object{
			"index": 0, "id": "call_1", "type": "function", "function": object{"name": "look", "arguments": arguments},
		}
		message["tool_calls"], finish = []any{call}, "tool_calls"
	}

	envelope := func(kind string, choices ...any) object {
		o := object{
			"id": "chatcmpl-0123456789abcdefghijklmnopqrs", "object": kind, "created": 1790000000, "model": x.Model,
			"service_tier": "default", "system_fingerprint": "fp_0123456789", "choices": append([]any{}, choices...),
		}
		if x.StreamOptions.IncludeUsage {
			o["usage"] = nil
		}
		return o
	}
	if !x.Stream {
		whole := envelope("chat.completion", object{"index": 0, "message": message, "finish_reason": finish})
		whole["usage"] = usage
		x.json(whole)
		return
	}

	chunk := func(delta object, finish any) object {
		return envelope("chat.completion.chunk", object{
			"index": 0, "delta": delta, "logprobs": nil, "finish_reason": finish,
		})
	}

	x.event(chunk(object{"role": "assistant", "content": ""}, nil))
	text, _ := json.Marshal(chunk(object{"content": word}, nil)) //nolint:errchkjson // it has only plain values
	for range x.words {
		x.event(text)
	}

	x.interrupt()
	if x.Tools != nil {
		x.event(chunk(object{"tool_calls": message["tool_calls"]}, nil))
	}
	x.event(chunk(object{}, finish))
	if x.StreamOptions.IncludeUsage {
		if x.options.Has("late") {
			<-time.After(20 * time.Millisecond)
		}
		last := envelope("chat.completion.chunk")
		last["usage"] = usage
		x.event(last)
	}

	x.event("[DONE]")
}

func (x *exchange) responses() {
	t := x.tokens
	part := func(text string) object { return object{"type": "output_text", "text": text, "annotations": []any{}} }
	item := func(parts ...any) object {
		return object{
			"type":    "message",
			"id":      "msg_1",
			"role":    "assistant",
			"status":  "completed",
			"content": append([]any{}, parts...),
		}
	}

	response := object{
		"id":     "resp_1",
		"object": "response",
		"model":  x.Model,
		"status": "in_progress",
		"output": []any{},
		"usage":  nil,
		"tools":  x.Tools,
	}
	if x.Stream {
		x.event(object{"type": "response.created", "response": response})
		x.event(object{"type": "response.output_item.added", "output_index": 0, "item": item()})
		x.event(object{
			"type":          "response.content_part.added",
			"item_id":       "msg_1",
			"output_index":  0,
			"content_index": 0,
			"part":          part(""),
		})

		for range x.words {
			x.event(object{
				"type":          "response.output_text.delta",
				"item_id":       "msg_1",
				"output_index":  0,
				"content_index": 0,
				"delta":         word,
			})
		}

		x.interrupt()
	}

	response["status"], response["output"] = "completed", []any{item(part(x.text()))}
	response["usage"] = object{
		"input_tokens": t.Input, "output_tokens": t.Output, "total_tokens": t.Input + t.Output,
		"input_tokens_details":  object{"cached_tokens": t.Cached},
		"output_tokens_details": object{"reasoning_tokens": 64},
	}
	if x.Stream {
		x.event(object{"type": "response.completed", "response": response})
	} else {
		x.json(response)
	}
}

func (x *exchange) embeddings() {
	x.tokens.Cached, x.tokens.Output = 0, 0
	x.json(object{
		"object": "list", "model": x.Model,
		"data":  []any{object{"object": "embedding", "index": 0, "embedding": make([]float32, x.words)}},
		"usage": object{"prompt_tokens": x.tokens.Input, "total_tokens": x.tokens.Input},
	})
}

func (x *exchange) messages() {
	const written = 100 // to the cache
	t := x.tokens
	usage := object{
		"input_tokens": t.Input - t.Cached - written, "cache_read_input_tokens": t.Cached,
		"cache_creation_input_tokens": written, "output_tokens": t.Output,
	}

	content, stop := []any{object{"type": "text", "text": x.text()}}, "end_turn"
	if x.Tools != nil {
		content, stop = append(content, object{
			"type": "tool_use", "id": "toolu_1", "name": "look", "input": json.RawMessage(arguments),
		}), "tool_use"
	}

	message := object{
		"id":          "msg_1",
		"type":        "message",
		"role":        "assistant",
		"model":       x.Model,
		"content":     content,
		"stop_reason": stop,
		"usage":       usage,
	}
	if !x.Stream {
		x.json(message)
		return
	}

	message["content"], message["stop_reason"], usage["output_tokens"] = []any{}, nil, 1
	x.event(object{"type": "message_start", "message": message})
	x.event(object{"type": "content_block_start", "index": 0, "content_block": object{"type": "text", "text": ""}})
	x.event(object{"type": "ping"})
	for range x.words {
		x.event(object{"type": "content_block_delta", "index": 0, "delta": object{"type": "text_delta", "text": word}})
	}

	x.interrupt()
	x.event(object{"type": "content_block_stop", "index": 0})
	if x.Tools != nil {
		x.event(object{
			"type":          "content_block_start",
			"index":         1,
			"content_block": object{"type": "tool_use", "id": "toolu_1", "name": "look", "input": object{}},
		})
		x.event(object{
			"type":  "content_block_delta",
			"index": 1,
			"delta": object{"type": "input_json_delta", "partial_json": arguments},
		})
		x.event(object{"type": "content_block_stop", "index": 1})
	}

	x.event(object{
		"type":  "message_delta",
		"delta": object{"stop_reason": stop, "stop_sequence": nil},
		"usage": object{"output_tokens": t.Output},
	})

	x.event(object{"type": "message_stop"})
}

func (x *exchange) countTokens() {
	x.json(object{"input_tokens": x.tokens.Input})
	x.tokens = Tokens{}
}
