import type { Logger } from '../../base/logger.ts'
import type { BrokerOptions } from './broker-options.ts'
import { isLoopback } from './host-and-port.ts'

/**
 * Checks that every listener authenticates its clients, binds to loopback, or is allowed by
 * `listeners.remote`. Endpoints rely on this and do not check client addresses themselves. Returns an error
 * message that ends with the advice in `alternative`, or null if all listeners pass.
 */
export function insecureListenersError(options: BrokerOptions, alternative: string): string | null {
  const insecure = options.get('listeners.remote') ? [] : insecureListeners(options)
  if (insecure.length === 0) return null
  const subject =
    insecure.length === 1 ? `listener ${insecure[0]} accepts` : `listeners ${insecure.join(' and ')} accept`
  return `${subject} remote connections without authentication: run 'millrace security init' to set up TLS and users, or ${alternative}`
}

/** Logs a warning if other machines can reach the webhook portal, which is bound to `port`, by plain HTTP links. */
export function warnIfPortalIsUnencrypted(options: BrokerOptions, port: number, logger: Logger): void {
  if (!isLoopback(options.portalListener!.host) && !options.portalUrl(port)!.startsWith('https:'))
    logger.warn(
      'webhook portal links use unencrypted HTTP; set webhook.portal.url to the https:// address of a proxy, or add PORTAL:SSL to listener.security.protocol.map',
    )
}

/** Returns the names of the listeners that other machines can connect to. With one, the production checks apply. */
export function remoteListeners(options: BrokerOptions): string[] {
  const others = Object.entries(options.nonKafkaListeners).flatMap(([name, address]) =>
    address ? { name, ...address } : [],
  )
  return [...options.listeners, ...others].filter(({ host }) => !isLoopback(host)).map(({ name }) => name)
}

/** Returns the names of the listeners that accept remote connections without authentication. */
export function insecureListeners(options: BrokerOptions): readonly string[] {
  const hasPeerSecret = options.get('peer.secret') !== null
  return remoteListeners(options).filter(
    (name) => !options.requiresAuthentication(name) && !(name === 'PEER' && hasPeerSecret),
  )
}
