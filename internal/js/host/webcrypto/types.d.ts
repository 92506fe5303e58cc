/** A key for crypto.subtle. */
interface CryptoKey {
	readonly type: "secret" | "public" | "private";
	/** Whether the key can be exported. */
	readonly extractable: boolean;
	/** The key's algorithm: its name, and hash, length, namedCurve or modulusLength. */
	readonly algorithm: { readonly name: string; readonly [parameter: string]: any };
	readonly usages: KeyUsage[];
}
declare var CryptoKey: { readonly prototype: CryptoKey };

interface CryptoKeyPair {
	publicKey: CryptoKey;
	privateKey: CryptoKey;
}

interface JsonWebKey {
	kty?: string;
	crv?: string;
	alg?: string;
	use?: string;
	key_ops?: string[];
	ext?: boolean;
	k?: string;
	n?: string;
	e?: string;
	d?: string;
	p?: string;
	q?: string;
	dp?: string;
	dq?: string;
	qi?: string;
	x?: string;
	y?: string;
	kid?: string;
}

type KeyFormat = "raw" | "pkcs8" | "spki" | "jwk";
type KeyUsage = "encrypt" | "decrypt" | "sign" | "verify" | "deriveKey" | "deriveBits" | "wrapKey" | "unwrapKey";
type BufferSource = ArrayBuffer | ArrayBufferView;
type HashName = "SHA-1" | "SHA-256" | "SHA-384" | "SHA-512" | { name: string };

interface HmacParams { name: "HMAC"; hash: HashName; /** Key length in bits. Default: the hash's block size. */ length?: number }
interface RsaParams { name: "RSASSA-PKCS1-v1_5" | "RSA-PSS" | "RSA-OAEP"; hash: HashName }
interface EcParams { name: "ECDSA" | "ECDH"; namedCurve: "P-256" | "P-384" | "P-521" }
type AesName = "AES-GCM" | "AES-CBC" | "AES-CTR" | "AES-KW";
interface AesParams { name: AesName; /** Bits: 128, 192 or 256. */ length: number }
interface RsaPssParams { name: "RSA-PSS"; /** Bytes, at least 1; JWTs use the digest length. */ saltLength: number }
interface EcdsaParams { name: "ECDSA"; hash: HashName }
interface AesGcmParams { name: "AES-GCM"; /** Use 12 random bytes, and never reuse them with the same key. */ iv: BufferSource; additionalData?: BufferSource; /** Bits. Default: 128. */ tagLength?: number }
interface AesCbcParams { name: "AES-CBC"; /** 16 random bytes. */ iv: BufferSource }
interface AesCtrParams { name: "AES-CTR"; /** The initial counter block, 16 bytes. */ counter: BufferSource; /** Number of counter bits. */ length: number }
interface RsaOaepParams { name: "RSA-OAEP"; label?: BufferSource }
interface EcdhParams { name: "ECDH"; /** The peer's public key. */ public: CryptoKey }
interface Pbkdf2Params { name: "PBKDF2"; hash: HashName; salt: BufferSource; /** At most 1,000,000. */ iterations: number }
interface HkdfParams { name: "HKDF"; hash: HashName; salt: BufferSource; info: BufferSource }

type EncryptAlgorithm = AesGcmParams | AesCbcParams | AesCtrParams | RsaOaepParams;
type WrapAlgorithm = EncryptAlgorithm | "AES-KW" | { name: "AES-KW" };
type DeriveAlgorithm = Pbkdf2Params | HkdfParams | EcdhParams;
type ImportAlgorithm = AesName | "PBKDF2" | "HKDF" | "Ed25519" | { name: AesName | "PBKDF2" | "HKDF" | "Ed25519" } | HmacParams | RsaParams | EcParams;
type SignAlgorithm = "HMAC" | "RSASSA-PKCS1-v1_5" | "Ed25519" | { name: "HMAC" | "RSASSA-PKCS1-v1_5" | "Ed25519" } | RsaPssParams | EcdsaParams;

/** Every function but timingSafeEqual returns a promise; bad arguments reject it. */
interface SubtleCrypto {
	/** Compares in constant time, as in Cloudflare Workers. Throws if the lengths differ. */
	timingSafeEqual(a: BufferSource, b: BufferSource): boolean;
	digest(algorithm: HashName, data: BufferSource): Promise<ArrayBuffer>;
	sign(algorithm: SignAlgorithm, key: CryptoKey, data: BufferSource): Promise<ArrayBuffer>;
	verify(algorithm: SignAlgorithm, key: CryptoKey, signature: BufferSource, data: BufferSource): Promise<boolean>;
	encrypt(algorithm: EncryptAlgorithm, key: CryptoKey, data: BufferSource): Promise<ArrayBuffer>;
	/** Rejects with an OperationError if the data was not encrypted with this key. */
	decrypt(algorithm: EncryptAlgorithm, key: CryptoKey, data: BufferSource): Promise<ArrayBuffer>;
	/** length is in bits, a multiple of 8 up to 2048; null for the full ECDH secret. */
	deriveBits(algorithm: DeriveAlgorithm, key: CryptoKey, length: number | null): Promise<ArrayBuffer>;
	deriveKey(algorithm: DeriveAlgorithm, key: CryptoKey, derived: HmacParams | AesParams, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKey>;
	importKey(format: "jwk", key: JsonWebKey, algorithm: ImportAlgorithm, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKey>;
	importKey(format: Exclude<KeyFormat, "jwk">, key: BufferSource, algorithm: ImportAlgorithm, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKey>;
	exportKey(format: "jwk", key: CryptoKey): Promise<JsonWebKey>;
	exportKey(format: Exclude<KeyFormat, "jwk">, key: CryptoKey): Promise<ArrayBuffer>;
	/** Exports a key, and encrypts it with another. */
	wrapKey(format: KeyFormat, key: CryptoKey, wrappingKey: CryptoKey, algorithm: WrapAlgorithm): Promise<ArrayBuffer>;
	unwrapKey(format: KeyFormat, wrapped: BufferSource, unwrappingKey: CryptoKey, algorithm: WrapAlgorithm, keyAlgorithm: ImportAlgorithm, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKey>;
	generateKey(algorithm: EcParams | "Ed25519" | { name: "Ed25519" }, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKeyPair>;
	generateKey(algorithm: HmacParams | AesParams, extractable: boolean, usages: readonly KeyUsage[]): Promise<CryptoKey>;
}

interface Crypto {
	/** Fills a typed array of integers, of at most 65,536 bytes, and returns it. */
	getRandomValues<T extends ArrayBufferView>(array: T): T;
	/** A random UUID, version 4. */
	randomUUID(): string;
	readonly subtle: SubtleCrypto;
}
declare var crypto: Crypto;
