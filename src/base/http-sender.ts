/**
 * The reasons why an outbound HTTP request can get no response. `overloaded` means that this process had no
 * connection available and sent nothing.
 */
export const SEND_ERROR_CODES = [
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

export type SendErrorCode = (typeof SEND_ERROR_CODES)[number]

/** The client certificate, private key and trusted CA of an outbound TLS connection, in PEM format. */
export interface TlsIdentity {
  readonly certificate?: string
  readonly key?: string
  /** The trusted CA certificate. Replaces Node's default CAs. */
  readonly ca?: string
}

/** An HTTP request to an external server. */
export interface OutboundRequest {
  readonly method: 'POST' | 'OPTIONS'
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  /** The request body. The caller must not modify it until the response arrives. */
  readonly body: Buffer | null
  /** The timeout for the entire request, from the DNS lookup to the last byte of the response. */
  readonly timeoutMs: number
  /**
   * The maximum number of response body bytes to return. The rest is discarded, which may close the
   * connection.
   */
  readonly responseBytesMax: number
  /**
   * Set if a malformed or unfinished response is an error. By default, a complete status line suffices: if the
   * rest is malformed, cut off or takes over a second, the response has the readable headers and no body.
   */
  readonly needsBody?: boolean
  readonly identity?: TlsIdentity
  /** Set if an application's customer controls the URL. `egress.allowed.networks` then does not apply. */
  readonly isForTenant?: boolean
}

/** The response to an outbound HTTP request, with any status. Redirects are returned, not followed. */
export interface OutboundResponse {
  readonly status: number
  /** The response headers, by lowercase name. */
  readonly headers: Readonly<Record<string, string>>
  /** The first `responseBytesMax` bytes of the body, as text. */
  readonly body: string
}

/** An outbound request that is still waiting for its response. */
export interface PendingRequest {
  /** Ends the request immediately, with an error unless its status has arrived. Data that has not left this host is never sent. */
  abort(): void
}

/**
 * Sends HTTP requests to user-supplied URLs, and blocks destinations that users must not reach (SSRF
 * protection).
 */
export interface HttpSender {
  /**
   * Sends a request and resolves to its response or an error code. Never rejects. The request stays in
   * `pending` while in flight, and is aborted on timeout.
   */
  send(
    request: OutboundRequest,
    pending?: Set<PendingRequest>,
  ): Promise<OutboundResponse | { readonly error: SendErrorCode }>
  /**
   * Returns a user-facing message if the URL is invalid or blocked, otherwise null. Resolves the host name,
   * as `send` does.
   */
  validateUrl(url: string, isForTenant?: boolean): Promise<string | null>
  /** Closes all connections. In-flight requests fail. */
  close(): Promise<void>
}
