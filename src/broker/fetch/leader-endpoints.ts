import type { ConnectionInfo } from '../net/handler.ts'

/** A broker with the address that it advertises on one listener. */
export interface ReachableBroker {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** Returns the unfenced brokers with their addresses on the connection's listener. */
export type BrokerEndpointLookup = (connection: ConnectionInfo) => readonly ReachableBroker[]

/**
 * Returns the addresses of the leaders in a response, so that the client can switch to them without a
 * Metadata request (KIP-951).
 */
export function leaderEndpoints(
  leaders: readonly { readonly leaderId: number }[],
  brokersFor: BrokerEndpointLookup,
  connection: ConnectionInfo,
): ReachableBroker[] {
  if (leaders.length === 0) return []
  const leaderIds = new Set(leaders.map(({ leaderId }) => leaderId))
  return brokersFor(connection).filter(({ nodeId }) => leaderIds.has(nodeId))
}
