import { int, string } from '../../base/options.ts'
import { NO_LISTENER, validateHostAndPort } from './host-and-port.ts'

/** The broker options for the gRPC listener that implements Envoy's rate limit service (RLS). */
export const rlsOptions = {
  'rls.listener': string(
    null,
    "HOST:PORT of the gRPC listener that implements Envoy's rate limit service. Port 0 picks a free port, and :PORT binds all interfaces. When unset or none, the listener is disabled.",
    { isMillraceOnly: true, check: (text) => (text === NO_LISTENER ? null : validateHostAndPort(text)) },
  ),
  'rls.max.connections': int(
    '10000',
    'Maximum number of gRPC connections, not counting those that have yet to authenticate. At the limit, the broker closes a connection of the user who has the most, or rejects the new connection if it belongs to that user.',
    { min: 1, isMillraceOnly: true },
  ),
}
