import { InvalidRequestError } from '../errors.ts'
import { lossOf } from '../json.ts'

/**
 * The connection settings of a `Millrace` client. For the brokers in `MILLRACE_URL`, the credentials default to
 * `MILLRACE_API_KEY`, or `MILLRACE_USERNAME` and `MILLRACE_PASSWORD`, and the CA to `MILLRACE_CA_BASE64`.
 */
export interface MillraceOptions {
  /**
   * The HTTP URL of a broker. For failover, pass several in an array or separated by commas. Default: the
   * environment variable `MILLRACE_URL`, or `http://127.0.0.1:9644`.
   */
  readonly url?: string | readonly string[] | undefined
  /** An API key or a JWT. A function is called before each request, so it can refresh the token. */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** The user to authenticate as with `password`, if there is no `token`. */
  readonly username?: string | undefined
  readonly password?: string | undefined
  /** Certificates for `https` URLs, as the contents of PEM files. */
  readonly tls?: TlsOptions | undefined
  /** How long to wait for one broker before failing over, plus the wait of a long poll. Default: 5 s. */
  readonly requestTimeoutMs?: number | undefined
  /** How long a call keeps retrying before it throws `UnavailableError`. Default: 15 s. */
  readonly retryTimeoutMs?: number | undefined
  /** How long a rate limit check may take, including its retries. Default: 1 s. */
  readonly checkTimeoutMs?: number | undefined
  /** Whether calls go directly to the leader of their partition. If false, only `url` is used. Default: true. */
  readonly routing?: boolean | undefined
  /** Whether calls share one WebSocket per broker where that works. If false, each is an HTTP request. Default: true. */
  readonly webSocket?: boolean | undefined
}

interface TlsOptions {
  /** The CA certificates to trust. Default: Node's trusted CAs. */
  readonly ca?: string | Uint8Array | undefined
  /** The client certificate, for mutual TLS. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of the client certificate. */
  readonly key?: string | Uint8Array | undefined
  /** Decrypts `key`. */
  readonly passphrase?: string | undefined
  /** The name that the broker's certificate must have. Default: the URL's host. */
  readonly servername?: string | undefined
}

const DEFAULT_URL = 'http://127.0.0.1:9644'

/** Parses the `url` option. Its errors omit the value, which may contain a password. */
export function parseUrls(
  option: MillraceOptions['url'] = process.env['MILLRACE_URL'] || DEFAULT_URL,
): URL[] {
  const urls = typeof option === 'string' ? option.split(/,\s*(?=https?:)/) : option
  if (urls.length === 0) throw new InvalidRequestError('the option url must contain at least one broker URL')
  if (!urls.every((url) => /^https?:/i.test(url) && URL.canParse(url)))
    throw new InvalidRequestError(`the option url must be an HTTP or HTTPS URL, such as ${DEFAULT_URL}`)
  return urls.map((url) => new URL(url))
}

/** Adds the credentials and the CA from the environment, unless a URL is not in `MILLRACE_URL`. */
export function withEnvironment(options: MillraceOptions): MillraceOptions {
  const { MILLRACE_URL: listed = '', MILLRACE_CA_BASE64: ca, MILLRACE_API_KEY: token } = process.env
  const { MILLRACE_USERNAME: username, MILLRACE_PASSWORD: password } = process.env
  const known = listed.split(',').map((url) => URL.canParse(url) && new URL(url).href)
  const urls = parseUrls(options.url)
  if (!urls.every(({ href }) => known.includes(href))) return options
  const hasCredentials = options.token ?? options.username ?? options.tls?.cert ?? urls[0]!.username
  return {
    ...options,
    ...(!hasCredentials && (token ? { token } : { username, password })),
    ...(ca && { tls: { ...options.tls, ca: options.tls?.ca ?? Buffer.from(ca, 'base64') } }),
  }
}

/** Returns `value`, or throws an `InvalidRequestError` if it is not an integer in the range. */
export function validInteger(name: string, value: number, min: number, max = 0x7fff_ffff): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw new InvalidRequestError(
    `${name} must be an integer from ${min} to ${max}; got ${typeof value === 'string' ? `the string '${value}'` : value}`,
  )
}

/** Throws an `InvalidRequestError` for a misspelled option, which would otherwise silently have no effect. */
export function rejectUnknownOptions<Options extends object>(
  options: Options,
  known: readonly (keyof Options)[],
): void {
  if (typeof options !== 'object' || options === null)
    throw new InvalidRequestError(
      `expected an object with the options ${known.join(', ')}; got ${options === null ? null : typeof options}`,
    )
  // A promise that lacks its `await`, a Map or URLSearchParams has no fields, so it would pass as `{}`.
  const loss = Symbol.toStringTag in options && lossOf(options)
  if (loss) throw new InvalidRequestError(`expected a plain object with options; got ${loss}`)
  for (const name of Object.keys(options)) {
    if (known.includes(name as keyof Options)) continue
    const meant = known.find(
      (other) => String(other).toLowerCase() === name.replace(/[_-]/g, '').toLowerCase(),
    )
    const expected =
      known.length === 0 ? 'this call takes no options here' : `expected one of ${known.join(', ')}`
    throw new InvalidRequestError(`unknown option '${name}': ${meant ? `use '${String(meant)}'` : expected}`)
  }
}

/**
 * Throws an `InvalidRequestError` if a filter was passed without a value, such as `{ tenant: user.misspelled }`. The
 * request would omit it, and select everything.
 * @param names The fields to check. Default: all but those that are no filters.
 */
export function rejectEmptyFilters(filters: unknown, names?: readonly string[]): void {
  for (const [name, value] of Object.entries(filters ?? {})) {
    if (names ? !names.includes(name) : ['domain', 'dryRun'].includes(name)) continue
    // An empty name or error type selects the jobs without one.
    const isEmpty = value === null || (value === '' && name !== 'name' && name !== 'errorType')
    if (isEmpty || ['undefined', 'function', 'symbol'].includes(typeof value))
      throw new InvalidRequestError(
        `the filter's ${name} must have a value, but ${isEmpty ? 'is empty' : `has the type ${typeof value}`}: pass one, or omit the field`,
      )
    // JSON would turn it into null, which `notIn` never matches.
    if (Array.isArray(value) && value.includes(undefined))
      throw new InvalidRequestError(`the filter's ${name} contains undefined: pass a value for each item`)
  }
}

/** Throws an `InvalidRequestError` for options in the surplus arguments of a method that has no options. */
export function rejectExtraOptions(extra: readonly unknown[] = []): void {
  for (const options of extra)
    if (typeof options === 'object' && options !== null) rejectUnknownOptions(options, [])
}

/** A name that you choose, such as a customer's ID. An integer is the same key as its decimal string. */
export type Key = string | number | bigint

/** Converts an integer to a string. Other values, such as a rounded number, remain for validation to reject. */
export function keyText<Value>(key: Value): Exclude<Value, number | bigint> | string {
  return typeof key === 'bigint' || Number.isSafeInteger(key) ? String(key) : (key as string)
}

/** The option that makes a change safe to repeat. */
export interface IdempotencyOption {
  /**
   * For 24 hours, a call with the same key and arguments returns the first result, and changes nothing. Each queue,
   * counter, topic and tenant has its own keys.
   */
  readonly idempotencyKey?: Key | undefined
}

const camelCaseNames = new Map<string, string>()

/** Converts the name of a field of the HTTP API. Results are cached, so never pass user data. */
export function camelCase(wireName: string): string {
  let name = camelCaseNames.get(wireName)
  if (name === undefined) {
    name = wireName.replace(/_([a-z\d])/g, (_, letter) => letter.toUpperCase())
    camelCaseNames.set(wireName, name)
  }
  return name
}
