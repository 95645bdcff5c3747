import { InvalidArgumentError } from 'commander'
import { int64Of } from '../src/base/int64.ts'
import { type Address, parseAddress } from '../src/client/address.ts'

const COUNT_MAX = 2 ** 31 - 1

/** A whole number from 1. */
export function parseCount(text: string): number {
  return parseAtLeast(1, text)
}

/** A whole number from 0. */
export function parseWhole(text: string): number {
  return parseAtLeast(0, text)
}

function parseAtLeast(min: number, text: string): number {
  if (!/^\d{1,10}$/.test(text) || Number(text) < min || Number(text) > COUNT_MAX)
    throw new InvalidArgumentError(`expected an integer from ${min} to ${COUNT_MAX}.`)
  return Number(text)
}

/** A whole number with its sign. */
export function parseInteger(text: string): number {
  const value = Number(text)
  if (!/^[+-]?\d{1,15}$/.test(text) || !Number.isSafeInteger(value))
    throw new InvalidArgumentError('expected an integer.')
  return value
}

/** A whole number of 64 bits with its sign, as the text that it is. */
export function parseAmount(text: string): string {
  if (int64Of(text) === null) throw new InvalidArgumentError('expected a signed 64-bit integer.')
  return text
}

const BYTE_UNITS: Readonly<Record<string, number>> = { '': 1, K: 1e3, M: 1e6, G: 1e9 }

/** Bytes a second: a whole number, or one with a unit such as 20MB. */
export function parseByteRate(text: string): number {
  const [, digits, unit] = /^(\d{1,12})([KMG]?)B?$/i.exec(text) ?? []
  const rate = Number(digits) * BYTE_UNITS[(unit ?? '').toUpperCase()]!
  if (digits === undefined || rate < 1 || !Number.isSafeInteger(rate))
    throw new InvalidArgumentError('expected a rate in bytes per second, such as 20MB.')
  return rate
}

/** The path of a directory. One without a name, as of a variable that is not set, would be the current one. */
export function parseDirectory(text: string): string {
  if (text === '') throw new InvalidArgumentError('the directory path is empty.')
  return text
}

/** An offset, from 0. */
export function parseOffset(text: string): number {
  const offset = parseInteger(text)
  if (offset < 0) throw new InvalidArgumentError('expected an offset of 0 or more.')
  return offset
}

/** The port for other brokers where nobody chooses one. */
const PEER_PORT = 9192
/** The host that stands for every interface of this machine. */
const EVERY_INTERFACE = ''

/** Parses an address to listen on: a host and a port, or `:PORT` for every interface; `PLAINTEXT://` may stand before it. */
export function parseListen(text: string): Address {
  refuseOtherSchemes(text, 'PLAINTEXT')
  const address = parseAddress(text, { host: EVERY_INTERFACE })
  if (address === null) throw new InvalidArgumentError('expected HOST:PORT or :PORT, such as 0.0.0.0:9092.')
  return address
}

/** Parses the address that clients are told to connect to: as `parseListen`, and never without a host. */
export function parseAdvertised(text: string): Address {
  refuseOtherSchemes(text, 'PLAINTEXT')
  const address = parseAddress(text)
  if (address === null)
    throw new InvalidArgumentError(
      'expected HOST:PORT with a host that clients can reach, such as broker.example:9092.',
    )
  return address
}

/** Parses the addresses of brokers, with commas between them; a repeated option adds to them. */
export function collectPeers(text: string, before: readonly Address[] = []): readonly Address[] {
  return [...before, ...text.split(',').map(parsePeer)]
}

/** Parses the address where another broker has its `--peer`; its port may be left out where it is the usual one. */
export function parsePeer(text: string): Address {
  const address = text.trim().startsWith(':') ? null : parseAddress(text, { port: PEER_PORT })
  if (address === null)
    throw new InvalidArgumentError(
      "expected the HOST:PORT of another broker's --peer listener, such as 10.0.0.1:9192.",
    )
  return address
}

/** Parses the address of the HTTP listener: as `parseListen`; `http://` may stand before it. */
export function parseHttp(text: string): Address {
  refuseOtherSchemes(text, 'http')
  const address = parseAddress(text.replace(/^http:\/\/|\/$/gi, ''), { host: EVERY_INTERFACE })
  if (address === null) throw new InvalidArgumentError('expected HOST:PORT or :PORT, such as 127.0.0.1:9644.')
  return address
}

/** The place where a broker serves HTTP. */
export interface HttpBroker extends Address {
  readonly scheme?: 'http' | 'https'
}

/** Parses the addresses at which brokers serve HTTP, with commas between them; `http://` or `https://` may stand before each. */
export function parseHttpBrokers(text: string): readonly HttpBroker[] {
  return text.split(',').map((one) => {
    const [, scheme] = /^(https?):\/\//i.exec(one.trim()) ?? []
    const address = parseHttp(one.trim().replace(/^https:/i, 'http:'))
    return scheme === undefined ? address : { ...address, scheme: scheme.toLowerCase() as 'http' | 'https' }
  })
}

function refuseOtherSchemes(text: string, served: 'PLAINTEXT' | 'http'): void {
  const scheme = /^([\w.+-]+):\/\//.exec(text.trim())?.[1]
  if (scheme !== undefined && scheme.toLowerCase() !== served.toLowerCase())
    throw new InvalidArgumentError(`this option supports only ${served}://, not ${scheme}://.`)
}

/** Gathers whole numbers from 0 with commas between them; repeated options add to them. */
export function collectWholes(text: string, before: readonly number[] = []): readonly number[] {
  return [...before, ...text.split(',').map(parseWhole)]
}

/** Gathers repeated options in order. */
export function collectNames(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, text]
}

/** Parses `name=value` arguments, in order. */
export function parsePairs(texts: readonly string[]): readonly (readonly [string, string])[] {
  return texts.map(splitPair)
}

/** Gathers repeated `name=value` options into one object; the last of a name counts. */
export function collectPair(text: string, before: Record<string, string> = {}): Record<string, string> {
  const [name, value] = splitPair(text)
  return { ...before, [name]: value }
}

/** Gathers repeated `name=value` options in order, with what repeats. */
export function collectPairs(
  text: string,
  before: readonly (readonly [string, string])[] = [],
): readonly (readonly [string, string])[] {
  return [...before, splitPair(text)]
}

function splitPair(text: string): [string, string] {
  const equals = text.indexOf('=')
  if (equals <= 0) throw new InvalidArgumentError('expected NAME=VALUE.')
  return [text.slice(0, equals), text.slice(equals + 1)]
}
