/**
 * Maps each cluster-wide config that lists broker IDs to the state that it gives those brokers. If a broker
 * is in several lists, the last state below wins.
 *
 * - `maintenance`: the broker leads no partitions and gets no new replicas.
 * - `draining`: all its replicas move to other brokers.
 * - `leaving`: like `draining`, and the broker is unregistered once it is empty and has stopped.
 */
export const BROKER_STATE_OPTIONS = {
  'maintenance.brokers': 'maintenance',
  'draining.brokers': 'draining',
  'leaving.brokers': 'leaving',
} as const

/** An administrative state that takes load off a broker. See `BROKER_STATE_OPTIONS`. */
export type BrokerState = (typeof BROKER_STATE_OPTIONS)[keyof typeof BROKER_STATE_OPTIONS]

/**
 * The cluster-wide config that lists the stopped brokers whose ID a new data directory may take over. The
 * controller removes a broker from the list when it returns, with any directory.
 */
export const REPLACING_OPTION = 'replacing.brokers'

/** The cluster-wide config that lists the new brokers to which the controller is moving replicas and leaders. */
export const REBALANCING_OPTION = 'rebalancing.brokers'

/** The cluster-wide configs that list broker IDs. */
export const BROKER_LIST_OPTIONS: readonly string[] = [
  ...Object.keys(BROKER_STATE_OPTIONS),
  REPLACING_OPTION,
  REBALANCING_OPTION,
]
