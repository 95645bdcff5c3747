import type { Service } from './address-rules.ts'

/** The place that a URL names, before anybody has looked where it is. */
export interface Destination extends Service {
  /** Protocol, host and port. */
  readonly origin: string
  /** With the query. */
  readonly path: string
  /** The host, without brackets. */
  readonly host: string
}

const URL_CHARACTERS_MAX = 4_096
/** In a name whose last part is empty after a number, others see an address once the dot behind it is gone: `127.0.0.1..`. */
const EMPTY_PART = /(?:^|\.)\./
const PORTS = { 'http:': 80, 'https:': 443 } as const

/** Reads a URL that a user has given. A string: why it is of no use, in words for that user. */
export function destinationOf(text: string): Destination | string {
  if (text.length > URL_CHARACTERS_MAX)
    return `the webhook URL is longer than the limit of ${URL_CHARACTERS_MAX} characters`
  // As browsers read it: numbers of any form are addresses, and names are in ASCII.
  const url = urlOf(text)
  if (url === null || EMPTY_PART.test(url.hostname))
    return 'invalid webhook URL: use an absolute URL such as https://shop.example/hook'
  const { protocol } = url
  if (protocol !== 'https:' && protocol !== 'http:')
    return 'the webhook URL must start with https:// or http://'
  if (url.username !== '' || url.password !== '')
    return 'the webhook URL must not contain a username or password: send credentials in a header instead'
  if (url.hash !== '') return 'the webhook URL must not contain a #fragment'
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  return {
    // A name is the same with a dot at its end, but not in certificates.
    origin: url.origin.replace(/\.(?=:\d+$|$)/, ''),
    path: `${url.pathname}${url.search}`,
    host,
    isTls: protocol === 'https:',
    port: url.port === '' ? PORTS[protocol] : Number(url.port),
  }
}

/** Not by URL.canParse: that of Node 20 refuses letters such as ü once it was called some thousand times. */
function urlOf(text: string): URL | null {
  try {
    return new URL(text)
  } catch {
    return null
  }
}
