import { splitList } from '../../base/options.ts'
import { BROKER_STATE_OPTIONS, type BrokerState } from '../../model/broker/broker-state.ts'
import { isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { alterConfigs, type ConfigChange, type ConfigResource, describeConfigs } from './config-admin.ts'

const CLUSTER_DEFAULT_RESOURCE: ConfigResource = { kind: 'broker', name: '' }
const ATTEMPTS_MAX = 5
const STATE_CONFIG_NAMES = Object.keys(BROKER_STATE_OPTIONS) as (keyof typeof BROKER_STATE_OPTIONS)[]

/**
 * Returns the state of each broker that is in maintenance, draining or leaving, by broker ID. The map is
 * empty on Apache Kafka, or if the user may not describe configs.
 * @throws KafkaError if the request fails
 */
export async function describeBrokerStates(cluster: Cluster): Promise<ReadonlyMap<number, BrokerState>> {
  const states = new Map<number, BrokerState>()
  const entries = await describeConfigs(cluster, CLUSTER_DEFAULT_RESOURCE, STATE_CONFIG_NAMES).catch(
    (error) => {
      if (isKafkaError(error, 'CLUSTER_AUTHORIZATION_FAILED')) return []
      throw error
    },
  )
  for (const configName of STATE_CONFIG_NAMES)
    for (const id of splitList(entries.find(({ name }) => name === configName)?.value ?? ''))
      states.set(Number(id), BROKER_STATE_OPTIONS[configName])
  return states
}

/**
 * Sets a broker's state to maintenance, draining or leaving. A null state returns the broker to normal
 * operation.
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
  for (let attemptsLeft = ATTEMPTS_MAX; ; ) {
    try {
      return await alterConfigs(cluster, CLUSTER_DEFAULT_RESOURCE, changes)
    } catch (error) {
      if (--attemptsLeft === 0 || !isKafkaError(error, 'REQUEST_TIMED_OUT')) throw error
    }
  }
}
