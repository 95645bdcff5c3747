import type { BrokerOptions } from './broker-options.ts'
import { isLoopback } from './host-and-port.ts'
import type { OwnListener } from './listeners.ts'

/**
 * Checks the rule for unauthenticated access: a listener authenticates its clients, binds to loopback, or is allowed by
 * `listeners.remote`. No endpoint looks at a client's address after that. Returns the error, which ends with
 * `alternative`, or null.
 */
export function openListenersError(options: BrokerOptions, alternative: string): string | null {
  const open = options.get('listeners.remote') ? [] : unaskedListeners(options)
  if (open.length === 0) return null
  const are = open.length === 1 ? `listener ${open[0]} accepts` : `listeners ${open.join(' and ')} accept`
  return `${are} remote connections without authentication: run 'millrace security init' to set up TLS and users, or ${alternative}`
}

/** The names of the listeners that accept remote connections without authentication. */
export function unaskedListeners(options: BrokerOptions): readonly string[] {
  const own: Record<OwnListener, { readonly host: string } | null> = {
    HTTP: options.httpListener,
    RESP: options.respListener,
    RLS: options.rlsListener,
    PEER: options.get('peer.secret') === null ? options.peerListener : null,
  }
  return [
    ...options.listeners,
    ...Object.entries(own).map(([name, address]) => ({ name, host: address?.host })),
  ]
    .filter(({ name, host }) => host !== undefined && !isLoopback(host) && !options.asksWho(name))
    .map(({ name }) => name)
}
