import { splitList } from '../../base/options.ts'
import { isLoopback } from './host-and-port.ts'

/** Checks a level of gzip. -1 is gzip's own default; 0 would store without compressing, which the codec's range leaves out. */
export function gzipLevel(text: string): string | null {
  return Number(text) === 0 ? 'Value must be from 1 to 9, or -1' : null
}

/** Checks partition:broker pairs, or a lone wildcard. */
export function throttledReplicas(text: string): string | null {
  const elements = splitList(text)
  if (elements.length === 1 && elements[0] === '*') return null
  return elements.every((element) => /^\d+:\d+$/.test(element))
    ? null
    : 'Value must be the literal * or a list of partition:broker pairs'
}

/** Checks numbers of brokers. */
export function brokerNumbers(text: string): string | null {
  return splitList(text).every((element) => /^(0|[1-9]\d{0,9})$/.test(element))
    ? null
    : 'Value must be a comma-separated list of broker IDs'
}

/** Checks earliest, latest or an ISO 8601 duration of days and less. */
export function offsetReset(text: string): string | null {
  if (text === 'earliest' || text === 'latest') return null
  const duration = /^by_duration:P(?=\d|T\d)(\d+D)?(T(?=\d)(\d+H)?(\d+M)?(\d+(\.\d{1,9})?S)?)?$/.test(text)
  return duration ? null : 'Value must be earliest, latest or by_duration:<ISO 8601 duration>'
}

/** Checks pairs of a host and a number. */
export function hostCounts(text: string): string | null {
  return splitList(text).every((element) => /^.+:\d{1,10}$/.test(element))
    ? null
    : 'Value must be a list of host:count pairs'
}

/** Checks a limit: -1 for none, else at least 1. */
export function unlimitedOrPositive(text: string): string | null {
  const value = Number(text)
  return value === -1 || value >= 1 ? null : 'Value must be -1 for no limit, or at least 1'
}

/** The check of an option that would promise something that is not there. */
export function mustBeFalse(reason: string): (text: string) => string | null {
  return (text) => (text.trim().toLowerCase() === 'false' ? null : `Value must be false: ${reason}`)
}

/** Checks the URL of keys that say who somebody is: on its way here nobody may change what it leads to. */
export function keySetUrl(text: string): string | null {
  const url = URL.canParse(text) ? new URL(text) : null
  const host = url?.hostname.replace(/^\[|\]$/g, '') ?? ''
  const isSafe =
    url?.protocol === 'https:' ||
    (url?.protocol === 'file:' && host === '') ||
    (url?.protocol === 'http:' && isLoopback(host))
  return isSafe ? null : 'Value must be an https URL, a local file URL, or an http URL on localhost'
}
