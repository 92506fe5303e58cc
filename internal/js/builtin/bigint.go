package builtin

import (
	"math/big"
	"reflect"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// goja performs each BigInt operation in one uninterruptible step: 1n << 10000000000n exhausts memory. Operations that
// can produce a huge BigInt from small operands are therefore checked here first: shifts and exponentiation (which the
// compiler rewrites), and BigInt and its static methods. Sums and products grow slowly enough for the watchdog to
// catch.

// maxBigInt is the maximum size, in bits, of the result of a checked operation.
const maxBigInt = 1 << 20

func (r *Realm) throwBigIntTooLarge() { r.host.Throw(&RangeError{"Maximum BigInt size exceeded"}) }

// bigIntOf returns the value of v if it is a BigInt, or nil.
func bigIntOf(v goja.Value) *big.Int {
	if v == nil || jsval.IsObject(v) || v.ExportType() != jsval.BigIntType {
		return nil
	}
	n, _ := v.Export().(*big.Int)
	return n
}

// toPrimitive implements ToPrimitive with the hint "number".
func (r *Realm) toPrimitive(v goja.Value) goja.Value {
	obj, ok := v.(*goja.Object)
	if !ok {
		return v
	}

	if fn, ok := goja.AssertFunction(jsval.OrUndefined(obj.GetSymbol(goja.SymToPrimitive))); ok {
		v = jsval.Must(fn(obj, r.rt.ToValue("number")))
	} else {
		// Call each method in turn, as long as there is no primitive yet.
		for _, name := range [...]string{"valueOf", "toString"} {
			if fn, ok := goja.AssertFunction(jsval.OrUndefined(obj.Get(name))); ok && jsval.IsObject(v) {
				v = jsval.Must(fn(obj))
			}
		}
	}

	if jsval.IsObject(v) {
		r.host.ThrowType("Cannot convert object to primitive value")
	}
	return v
}

// toNumeric converts v to a number or a BigInt.
func (r *Realm) toNumeric(v goja.Value) goja.Value {
	v = r.toPrimitive(v)
	if v.ExportType() == jsval.BigIntType {
		return v
	}
	return v.ToNumber()
}

// CheckShiftOperand returns the right operand of a shift operator, after checking that it cannot produce an oversized
// BigInt.
func (r *Realm) CheckShiftOperand(call goja.FunctionCall) goja.Value {
	v := call.Argument(0)
	// Converting an object can run script code, and JavaScript converts the left operand first. To keep that order,
	// return a wrapper whose valueOf converts and checks v when the operator needs it.
	if jsval.IsObject(v) {
		wrapper := r.rt.CreateObject(nil)
		_ = wrapper.Set("valueOf", func(goja.FunctionCall) goja.Value {
			return r.CheckShiftOperand(goja.FunctionCall{Arguments: []goja.Value{r.toPrimitive(v)}})
		})
		return wrapper
	}

	if n := bigIntOf(v); n != nil && n.CmpAbs(big.NewInt(maxBigInt)) > 0 {
		r.throwBigIntTooLarge()
	}
	return v
}

// NewPow returns the implementation of the ** operator.
func (r *Realm) NewPow() func(goja.FunctionCall) goja.Value {
	mathPow := jsval.NativeFunc(r.Original("Math").Get("pow"))
	return func(call goja.FunctionCall) goja.Value {
		x := r.toNumeric(call.Argument(0))
		y := r.toNumeric(call.Argument(1))
		base := bigIntOf(x)
		exponent := bigIntOf(y)

		switch {
		case base == nil && exponent == nil:
			return mathPow(goja.FunctionCall{Arguments: []goja.Value{x, y}})
		case base == nil || exponent == nil:
			r.host.ThrowType("Cannot mix BigInt and other types, use explicit conversions")
		case exponent.Sign() < 0:
			r.host.Throw(&RangeError{"Exponent must be non-negative"})
		case base.BitLen() <= 1: // 0, 1 or -1
			// Only the parity of the exponent matters, so 1 or 2 gives the same result.
			if exponent.Sign() > 0 {
				exponent = big.NewInt(2 - int64(exponent.Bit(0)))
			}
		case exponent.BitLen() > 32 || (uint64(base.BitLen())-1)*exponent.Uint64() > maxBigInt:
			// The result has at least (base.BitLen()-1) * exponent bits. The first test keeps that product from
			// overflowing.
			r.throwBigIntTooLarge()
		}

		return r.rt.ToValue(new(big.Int).Exp(base, exponent, nil))
	}
}

// newBigInt creates the global BigInt, with size limits on its conversions.
func newBigInt(r *Realm) goja.Value {
	original := r.Original("BigInt")
	convert := jsval.NativeFunc(original)
	fn := r.newFunction("BigInt", 1, func(call goja.FunctionCall) goja.Value {
		v := r.toPrimitive(call.Argument(0))
		if s, ok := v.(goja.String); ok {
			return r.parseBigInt(s)
		}
		return convert(goja.FunctionCall{Arguments: []goja.Value{v}})
	})

	// The three flags say whether a property is writable, configurable and enumerable.
	proto := original.Get("prototype").(*goja.Object)
	_ = fn.DefineDataProperty("prototype", proto, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE)
	_ = proto.DefineDataProperty("constructor", fn, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)

	_ = r.replaceToLocaleString("BigInt")
	_ = r.defineMethod(fn, "asUintN", 2, func(call goja.FunctionCall) goja.Value {
		return r.truncateBigInt(call, false /* signed */)
	})
	_ = r.defineMethod(fn, "asIntN", 2, func(call goja.FunctionCall) goja.Value {
		return r.truncateBigInt(call, true /* signed */)
	})
	return fn
}

// parseBigInt implements BigInt(string). Parsing takes quadratic time, so the length of s is limited.
func (r *Realm) parseBigInt(s goja.String) goja.Value {
	if s.Length() > maxBigInt/3 { // a decimal digit is worth a little more than 3 bits
		r.throwBigIntTooLarge()
	}

	text := strings.Trim(s.String(), whiteSpace)
	digits, base := splitRadixPrefix(text)
	if text == "" {
		digits = "0"
	}
	if base == 10 && (digits[0] == '-' || digits[0] == '+') {
		digits = digits[1:]
	}

	n, ok := new(big.Int).SetString(digits, base)
	validOnlyInGo := ok && (digits[0] == '-' || digits[0] == '+' || strings.Contains(digits, "_"))
	if !ok || validOnlyInGo {
		quoted := inspect.Truncate(s.String(), MaxQuoted)
		r.host.Throw(&jsjson.SyntaxError{Message: "Cannot convert " + quoted + " to a BigInt"})
	}

	if strings.HasPrefix(text, "-") {
		n.Neg(n)
	}
	return r.rt.ToValue(n)
}

// splitRadixPrefix removes 0x, 0o or 0b from text if more follows, and returns the base for the rest.
func splitRadixPrefix(text string) (digits string, base int) {
	if len(text) > 2 && text[0] == '0' {
		switch text[1] {
		case 'x', 'X':
			return text[2:], 16
		case 'o', 'O':
			return text[2:], 8
		case 'b', 'B':
			return text[2:], 2
		}
	}
	return text, 10
}

const (
	// whiteSpace holds the characters that string-to-number conversions trim.
	whiteSpace = "\t\n\v\f\r \u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000\ufeff"
	// MaxQuoted is the maximum length of a string quoted in a message.
	MaxQuoted = 100
)

// truncateBigInt implements BigInt.asIntN(bits, value) if signed is true, and otherwise BigInt.asUintN.
func (r *Realm) truncateBigInt(call goja.FunctionCall, signed bool) goja.Value {
	bits := call.Argument(0).ToNumber().ToFloat()
	if bits != bits { // NaN
		bits = 0
	}
	if bits <= -1 || bits > 1<<53-1 {
		r.host.Throw(&RangeError{"Invalid value: not (convertible to) a safe integer"})
	}

	x := r.toBigInt(call.Argument(1))
	usedBits := x.BitLen() // excluding the sign
	if x.Sign() < 0 {
		usedBits = new(big.Int).Not(x).BitLen()
	}

	// A value that already fits is returned as it is, however large bits is.
	availableBits := int64(bits)
	if signed {
		availableBits-- // one bit holds the sign
	}
	if int64(usedBits) <= availableBits && (signed || x.Sign() >= 0) {
		return r.rt.ToValue(x)
	}

	if bits > maxBigInt {
		r.throwBigIntTooLarge()
	}

	modulus := new(big.Int).Lsh(big.NewInt(1), uint(bits))
	n := new(big.Int).Mod(x, modulus)
	// In two's complement, the highest bit makes the number negative.
	if signed && bits >= 1 && n.Bit(int(bits)-1) == 1 {
		n.Sub(n, modulus)
	}
	return r.rt.ToValue(n)
}

// toBigInt implements ToBigInt, which, unlike BigInt(), rejects numbers.
func (r *Realm) toBigInt(v goja.Value) *big.Int {
	v = r.toPrimitive(v)
	if n := bigIntOf(v); n != nil {
		return n
	}

	_, isString := v.(goja.String)
	isBool := v.ExportType() != nil && v.ExportType().Kind() == reflect.Bool
	if !isString && !isBool {
		r.host.ThrowType("Cannot convert %s to a BigInt", v.String())
	}
	fn, _ := goja.AssertFunction(r.rt.GlobalObject().Get("BigInt"))
	return bigIntOf(jsval.Must(fn(goja.Undefined(), v)))
}
