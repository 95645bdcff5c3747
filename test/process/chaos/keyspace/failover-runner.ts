import { findTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { Random } from '../../../fuzz/random.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { monotonicEpochMs } from '../../crash/service-workload.ts'
import type { Violation } from '../../crash/violations.ts'
import { prepareClocks } from '../clocks/clock-skew-injector.ts'
import type { BasicFaultContext, Fault } from '../fault-types.ts'
import { blockInbound, blockOneDirection, blockOutbound, isolate, kill, pause } from '../faults.ts'
import { createNetwork } from '../linux-namespaces.ts'
import { resetConnections } from '../resource-faults.ts'
import { eventually } from '../workloads/workload.ts'
import { CLIENT_ROLES, KEYSPACE_SETTINGS, KeyspaceWorkload } from './workload.ts'

interface FailoverPlan {
  readonly directory: string
  readonly seed: number
  /** Each round has one network partition and one kill. */
  readonly rounds: number
  /** The broker entry point. Default: the local build. */
  readonly entry: string | undefined
}

const TOPIC = '__millrace_keyspace'
const BROKERS = [1, 2, 3]
const PARTITIONS = [isolate, blockOutbound, blockInbound, blockOneDirection]
const EXTRA_FAULTS = [pause, resetConnections]
const EXTRA_FAULT_PROBABILITY = 0.2
const CLOCK_STEP_MS_MAX = 3_600_000
/** Longer than every TTL, so that by the next leader's wall clock all locks have expired. */
const FOLLOWER_STEP_MS = 10_000
const RECOVERY_MS_MAX = 60_000

/** Injects faults into the keyspace's leader under `KeyspaceWorkload`. Must run inside `runInNamespace`. */
export async function runFailovers({ directory, seed, rounds, entry }: FailoverPlan): Promise<Violation[]> {
  const random = new Random(seed)
  const network = createNetwork(BROKERS.length)
  const clocks = prepareClocks(directory)
  if (clocks === null) console.log('clock faults disabled: they require gcc')
  const violations: Violation[] = []
  const cluster = new BrokerCluster({
    directory,
    hosts: BROKERS.map((id) => ({
      host: network.hostOf(id),
      port: 9092,
      peerPort: 9192,
      commandPrefix: network.commandPrefix(id),
    })),
    settings: KEYSPACE_SETTINGS,
    onUnexpectedExit: (id, log) =>
      violations.push({ rule: 'broker-crashed', detail: `broker ${id} exited: ${log.slice(-2_000)}` }),
    ...(entry !== undefined && { entryOf: () => entry }),
    ...(clocks !== null && { environmentOf: clocks.environmentOf }),
  })
  await cluster.startAll()
  const context = { cluster, network, random: random.next }
  const workload = new KeyspaceWorkload({
    bootstrap: cluster.bootstrap,
    directory,
    random: new Random(seed).next,
  })
  let aheadMs = 0
  try {
    await untilServed(workload, BROKERS.map(network.hostOf))
    for (let round = 0; round < rounds; round++) {
      const factories = [PARTITIONS[round % PARTITIONS.length]!, kill]
      if (random.chance(EXTRA_FAULT_PROBABILITY)) factories.push(random.pick(EXTRA_FAULTS))
      for (const createFault of factories) {
        const leader = await findLeader(cluster)
        aheadMs += FOLLOWER_STEP_MS
        for (const id of BROKERS) clocks?.shift(id, aheadMs)
        clocks?.shift(leader, random.below(2 * CLOCK_STEP_MS_MAX) - CLOCK_STEP_MS_MAX)
        const role = CLIENT_ROLES[round % CLIENT_ROLES.length]!
        workload.restriction = createFault === kill ? null : { host: network.hostOf(leader), role }
        const fault = createFault(context, leader)
        console.log(`${round + 1}: ${fault.name}: ${await inject(fault, workload, context)}`)
      }
    }
  } catch (error) {
    violations.push({ rule: 'no-recovery', detail: (error as Error).message })
  }
  await workload.settle()
  await cluster.killAll()
  console.log(workload.summary)
  return [...violations, ...(await workload.check())]
}

/** Keeps a fault active until the remaining majority serves clients. Resolves to a line for the log. */
async function inject(
  fault: Fault,
  workload: KeyspaceWorkload,
  { network, random }: BasicFaultContext,
): Promise<string> {
  await sleep(50 + random() * 200)
  await fault.begin()
  const majority = fault.victims.length > 0 ? BROKERS.filter((id) => !fault.victims.includes(id)) : []
  const failoverMs = await untilServed(workload, majority.map(network.hostOf))
  await sleep(random() * (majority.length > 0 ? 200 : 3_000))
  await fault.end()
  const recoveryMs = await untilServed(workload, BROKERS.map(network.hostOf))
  return `${majority.length > 0 ? `failover in ${failoverMs} ms, ` : ''}recovery in ${recoveryMs} ms`
}

/** Resolves to the time in ms until every host has completed a new request. */
async function untilServed(workload: KeyspaceWorkload, hosts: readonly string[]): Promise<number> {
  const sinceMs = monotonicEpochMs()
  for (const host of hosts)
    while (!workload.hasServed(host, sinceMs)) {
      if (monotonicEpochMs() - sinceMs > RECOVERY_MS_MAX)
        throw new Error(`${host} completed no request in ${RECOVERY_MS_MAX} ms`)
      await sleep(10)
    }
  return Math.round(monotonicEpochMs() - sinceMs)
}

/** Waits until the keyspace has a replica on every broker and all brokers report the same leader. */
async function findLeader({ bootstrap }: BrokerCluster): Promise<number> {
  let leaders: number[] = []
  const failure = await eventually(async () => {
    leaders = await Promise.all(
      bootstrap.split(',').map(async (address) => {
        const client = await openCluster(address)
        const { partitions } = await findTopic(client, TOPIC).finally(() => client.close())
        return partitions[0]!.replicas.length === BROKERS.length ? partitions[0]!.leaderId : -1
      }),
    )
    return leaders.every((id) => id > 0 && id === leaders[0]) ? null : `brokers report the leaders ${leaders}`
  }, RECOVERY_MS_MAX)
  if (failure !== null) throw new Error(failure)
  return leaders[0]!
}
