/** The reasons for which a request to the outside has no answer. `overloaded`: this process has no connection left for it, and nothing was sent. */
export const SEND_FAULTS = [
  'blocked',
  'dns_error',
  'connection_refused',
  'connection_reset',
  'network_unreachable',
  'timeout',
  'tls_error',
  'overloaded',
  'network_error',
] as const

export type SendFault = (typeof SEND_FAULTS)[number]

/** The certificate by which this side proves itself, and the authority that the other side's must come from, in PEM. */
export interface TlsIdentity {
  readonly certificate?: string
  readonly key?: string
  /** Takes the place of the authorities that Node knows. */
  readonly authority?: string
}

/** One request to the outside. */
export interface SentRequest {
  readonly method: 'POST' | 'OPTIONS'
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  /** Borrowed until the answer is there. */
  readonly body: Buffer | null
  /** For all of it, from the lookup of the name to the last byte of the answer. */
  readonly timeoutMs: number
  /** Of the answer's body. Where there is more, the rest is not read, and the connection is closed. */
  readonly answerBytesMax: number
  readonly identity?: TlsIdentity
}

/** An answer, whatever its status: redirects are answers, and nobody follows them. */
export interface SentAnswer {
  readonly status: number
  /** By names in lower case. */
  readonly headers: Readonly<Record<string, string>>
  /** The first `answerBytesMax` bytes, as text. */
  readonly body: string
}

/** A request that has no answer yet. */
export interface PendingRequest {
  /** It fails at once, and what has not left this machine of it never does. */
  abandon(): void
}

/** The port of requests to the outside, whose URLs come from users: it reaches nothing that these are not to reach. */
export interface HttpSender {
  /** Never rejects. The request is in `pending` until it has its answer. One whose time is over is abandoned. */
  send(
    request: SentRequest,
    pending?: Set<PendingRequest>,
  ): Promise<SentAnswer | { readonly fault: SendFault }>
  /**
   * Why nothing would ever be sent to a URL, in words for whoever gave it; null: it may be. Looks up its name, as each request does.
   */
  problemOf(url: string): Promise<string | null>
  /** Closes all connections. Requests that are under way fail. */
  close(): Promise<void>
}
