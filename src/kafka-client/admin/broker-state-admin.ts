import { splitList } from '../../base/options.ts'
import { sleep } from '../../base/timing.ts'
import { BROKER_STATE_OPTIONS, type BrokerState, REPLACING_OPTION } from '../../model/broker/broker-state.ts'
import { isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { describeBrokers } from './cluster-admin.ts'
import { alterConfigs, type ConfigChange, type ConfigResource, describeConfigs } from './config-admin.ts'

const CLUSTER_DEFAULT_RESOURCE: ConfigResource = { kind: 'broker', name: '' }
const ATTEMPTS_MAX = 5
/** Enough time for a controller election and the default `broker.session.timeout.ms`. */
const FENCING_MS_MAX = 30_000
const POLL_INTERVAL_MS = 250
const STATE_CONFIG_NAMES = Object.keys(BROKER_STATE_OPTIONS) as (keyof typeof BROKER_STATE_OPTIONS)[]

/**
 * Returns the state of each broker that is in maintenance, draining or leaving, by broker ID. The map is
 * empty on Apache Kafka.
 * @throws KafkaError if the request fails
 */
export async function describeBrokerStates(cluster: Cluster): Promise<ReadonlyMap<number, BrokerState>> {
  const states = new Map<number, BrokerState>()
  const entries = await describeConfigs(cluster, CLUSTER_DEFAULT_RESOURCE, STATE_CONFIG_NAMES)
  for (const configName of STATE_CONFIG_NAMES)
    for (const id of splitList(entries.find(({ name }) => name === configName)?.value ?? ''))
      states.set(Number(id), BROKER_STATE_OPTIONS[configName])
  return states
}

/** Like `describeBrokerStates`, but empty if the user may not describe configs. Do not base a change on it. */
export function visibleBrokerStates(cluster: Cluster): Promise<ReadonlyMap<number, BrokerState>> {
  return describeBrokerStates(cluster).catch((error) => {
    if (isKafkaError(error, 'CLUSTER_AUTHORIZATION_FAILED')) return new Map()
    throw error
  })
}

/**
 * Sets a broker's state to maintenance, draining or leaving. A null state returns the broker to normal
 * operation; use `activateBroker` for that.
 * @throws KafkaError if the request fails
 */
export async function alterBrokerState(
  cluster: Cluster,
  brokerId: number,
  state: BrokerState | null,
): Promise<void> {
  const id = String(brokerId)
  // Update every list without reading the current state, because a read could miss the latest change.
  const changes = new Map<string, ConfigChange>(
    STATE_CONFIG_NAMES.map((configName) => [
      configName,
      BROKER_STATE_OPTIONS[configName] === state ? { append: id } : { subtract: id },
    ]),
  )
  await alterBrokerLists(cluster, changes)
}

/**
 * Lets one empty data directory take over the ID of a stopped broker. First waits until the controller has
 * fenced that broker.
 * @throws KafkaError if the broker is unknown or keeps running
 */
export async function approveReplacement(cluster: Cluster, brokerId: number): Promise<void> {
  const { environment } = cluster
  const deadlineMs = environment.monotonicMs() + FENCING_MS_MAX
  while (environment.monotonicMs() < deadlineMs) {
    const { brokers } = await cluster.withRetries({}, () => describeBrokers(cluster))
    if (!brokers.some((broker) => broker.brokerId === brokerId && !broker.fenced)) break
    await sleep(environment, POLL_INTERVAL_MS)
  }
  await alterBrokerLists(cluster, new Map([[REPLACING_OPTION, { append: String(brokerId) }]]))
}

/** Withdraws an unused approval from `approveReplacement`. @throws KafkaError if the request fails */
export function cancelReplacement(cluster: Cluster, brokerId: number): Promise<void> {
  return alterBrokerLists(cluster, new Map([[REPLACING_OPTION, { subtract: String(brokerId) }]]))
}

async function alterBrokerLists(cluster: Cluster, changes: ReadonlyMap<string, ConfigChange>): Promise<void> {
  for (let attemptsLeft = ATTEMPTS_MAX; ; ) {
    try {
      return await alterConfigs(cluster, CLUSTER_DEFAULT_RESOURCE, changes)
    } catch (error) {
      if (--attemptsLeft === 0 || !isKafkaError(error, 'REQUEST_TIMED_OUT')) throw error
    }
  }
}
