import { InvalidArgumentError } from 'commander'
import { messageOf } from '../../base/errors.ts'
import { parseInt64 } from '../../base/int64.ts'
import { parseDuration, parseSize } from '../../base/units.ts'
import { type Address, parseAddress } from '../../kafka-client/connection/address.ts'
import { usageError } from './cli-error.ts'

const COUNT_MAX = 2 ** 31 - 1

/** Parses an integer option from 1 to 2^31 - 1. */
export function parseCount(text: string): number {
  return parseAtLeast(1, text)
}

/** Parses an integer option from 0 to 2^31 - 1. */
export function parseNonNegative(text: string): number {
  return parseAtLeast(0, text)
}

function parseAtLeast(min: number, text: string): number {
  if (!/^\d{1,10}$/.test(text) || Number(text) < min || Number(text) > COUNT_MAX)
    throw new InvalidArgumentError(`expected an integer from ${min} to ${COUNT_MAX}.`)
  return Number(text)
}

/** Parses a fencing token. After a restore, tokens are far above 2^31. */
export function parseFencingToken(text: string): number {
  if (!/^[1-9]\d{0,14}$/.test(text))
    throw new InvalidArgumentError('expected a fencing token, which is a positive integer.')
  return Number(text)
}

/** Parses an integer option with an optional sign. */
export function parseInteger(text: string): number {
  const value = Number(text)
  if (!/^[+-]?\d{1,15}$/.test(text) || !Number.isSafeInteger(value))
    throw new InvalidArgumentError('expected an integer.')
  return value
}

/** Validates a signed 64-bit integer and returns it as text, which preserves its precision. */
export function parseInt64Text(text: string): string {
  if (parseInt64(text) === null) throw new InvalidArgumentError('expected a signed 64-bit integer.')
  return text
}

/** Runs a parser of `units.ts`, and reports its error as that of the option. */
function asOptionValue(parse: () => number): number {
  try {
    return parse()
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error)}.`)
  }
}

/** Parses a positive size, or a rate in bytes per second, such as `20MB`. */
export function parseBytes(text: string): number {
  const bytes = asOptionValue(() => parseSize(text))
  if (bytes === 0) throw new InvalidArgumentError('expected at least 1 byte.')
  return bytes
}

/**
 * Validates a directory option. Rejects the empty string, as from an unset shell variable, because it would
 * mean the current directory.
 */
export function parseDirectory(text: string): string {
  if (text === '') throw new InvalidArgumentError('the directory path is empty.')
  return text
}

/** Parses a non-negative record offset. */
export function parseOffset(text: string): number {
  const offset = parseInteger(text)
  if (offset < 0) throw new InvalidArgumentError('expected an offset of 0 or more.')
  return offset
}

/** Default port for broker-to-broker traffic. */
const PEER_PORT = 9192
/** The host value that binds a listener to all network interfaces. */
const ALL_INTERFACES = ''

/**
 * Parses a listen address: `HOST:PORT`, or `:PORT` for all interfaces, with an optional `PLAINTEXT://`
 * prefix.
 */
export function parseListenAddress(text: string): Address {
  rejectOtherSchemes(text, 'PLAINTEXT')
  const address = parseAddress(text, { host: ALL_INTERFACES })
  if (address === null) throw new InvalidArgumentError('expected HOST:PORT or :PORT, such as 0.0.0.0:9092.')
  return address
}

/**
 * Parses the `HOST:PORT` to advertise to clients, with an optional `PLAINTEXT://` prefix. The host is
 * required.
 */
export function parseAdvertisedAddress(text: string): Address {
  rejectOtherSchemes(text, 'PLAINTEXT')
  const address = parseAddress(text)
  if (address === null)
    throw new InvalidArgumentError(
      'expected HOST:PORT with a host that clients can reach, such as broker.example:9092.',
    )
  return address
}

/** Collects comma-separated broker peer addresses from a repeatable option. */
export function collectPeers(text: string, previous: readonly Address[] = []): readonly Address[] {
  return [...previous, ...text.split(',').map(parsePeerAddress)]
}

/** Parses the address of another broker's `--peer` listener. The port defaults to 9192. */
export function parsePeerAddress(text: string): Address {
  const address = text.trim().startsWith(':') ? null : parseAddress(text, { port: PEER_PORT })
  if (address === null)
    throw new InvalidArgumentError(
      "expected the HOST:PORT of another broker's --peer listener, such as 10.0.0.1:9192.",
    )
  return address
}

/** Parses an HTTP listener address: `HOST:PORT` or `:PORT`, with an optional `http://` prefix. */
export function parseHttpAddress(text: string): Address {
  rejectOtherSchemes(text, 'http')
  const address = parseAddress(text.replace(/^http:\/\/|\/$/gi, ''), { host: ALL_INTERFACES })
  if (address === null) throw new InvalidArgumentError('expected HOST:PORT or :PORT, such as 127.0.0.1:9644.')
  return address
}

/** The address of a broker's HTTP API. */
export interface BrokerHttpAddress extends Address {
  readonly scheme?: 'http' | 'https'
}

/** Parses comma-separated broker HTTP addresses, each with an optional `http://` or `https://` prefix. */
export function parseHttpBrokers(text: string): readonly BrokerHttpAddress[] {
  return text.split(',').map((entry) => {
    const [, scheme] = /^(https?):\/\//i.exec(entry.trim()) ?? []
    const port = scheme?.toLowerCase() === 'https' ? 443 : 80
    const url = entry.trim().replace(/^(https?:\/\/(?:[^:/]+|\[.*\]))\/?$/i, `$1:${port}`)
    const address = parseHttpAddress(url.replace(/^https:/i, 'http:'))
    return scheme === undefined ? address : { ...address, scheme: scheme.toLowerCase() as 'http' | 'https' }
  })
}

function rejectOtherSchemes(text: string, supported: 'PLAINTEXT' | 'http'): void {
  const scheme = /^([\w.+-]+):\/\//.exec(text.trim())?.[1]
  if (scheme !== undefined && scheme.toLowerCase() !== supported.toLowerCase())
    throw new InvalidArgumentError(`this option supports only ${supported}://, not ${scheme}://.`)
}

/** Collects comma-separated non-negative integers from a repeatable option. */
export function collectIntegers(text: string, previous: readonly number[] = []): readonly number[] {
  return [...previous, ...text.split(',').map(parseNonNegative)]
}

/** Collects the values of a repeatable option, in order. */
export function collectStrings(text: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, text]
}

/** Collects a repeatable `name=value` option into an object. The last value for a name wins. */
export function collectKeyValues(
  text: string,
  previous: Record<string, string> = {},
): Record<string, string> {
  const [name, value] = splitPair(text)
  return { ...previous, [name]: value }
}

/** Collects a repeatable `name=value` option into an ordered list that keeps duplicate names. */
export function collectPairs(
  text: string,
  previous: readonly (readonly [string, string])[] = [],
): readonly (readonly [string, string])[] {
  return [...previous, splitPair(text)]
}

/** Splits NAME=VALUE at the first equals sign. An action passes `usage`, the message of its usage error. */
export function splitPair(text: string, usage?: string): [string, string] {
  const equals = text.indexOf('=')
  if (equals <= 0) throw usage ? usageError(usage) : new InvalidArgumentError('expected NAME=VALUE.')
  return [text.slice(0, equals), text.slice(equals + 1)]
}

/** The default of `--http`, both for the broker's listener and for the commands that call it. */
export const HTTP_DEFAULT = '127.0.0.1:9644'

/**
 * Parses a duration option such as `30s` into milliseconds.
 * @throws InvalidArgumentError if the text is not a duration
 */
export function parseDurationMs(text: string): number {
  return asOptionValue(() => parseDuration(text))
}

/** Parses a count per duration, such as `100/1m`. `100/s` means `100/1s`. */
export function parseRateLimit(text: string): { limit: number; window: string } {
  const [, limit, window] = /^(\d+)\/(.+)$/.exec(text) ?? []
  if (window === undefined) throw new InvalidArgumentError('expected a count and a duration, such as 100/1m.')
  return { limit: parseCount(limit!), window: /^[a-z]+$/i.test(window) ? `1${window}` : window }
}
