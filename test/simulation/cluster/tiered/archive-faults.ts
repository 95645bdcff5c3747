import { isRecordObject } from '../../../support/fakes/faulty-store.ts'
import type { BrokerHost } from '../broker-host.ts'
import type { ClusterSimulation } from '../cluster-simulation.ts'
import type { BucketOperation } from './simulated-bucket.ts'

const DOWNTIME_MS_MAX = 5_000
/** Long enough for the response to arrive, and for the metadata change or local deletion that follows it. */
const FOLLOW_UP_MS_MAX = 60
/** Long enough for another leader to upload the same offsets. */
const LATE_MS_MAX = 10_000
const OPERATIONS: readonly BucketOperation[] = ['put', 'put', 'put', 'delete', 'delete', 'get', 'scan']

/** Fails all requests of one broker, or of all. */
export function archiveOutage(simulation: ClusterSimulation): () => void {
  const { unreachableFrom } = simulation.bucket!
  const hosts = simulation.random() < 0.5 ? simulation.hosts : simulation.randomHosts(1)
  for (const host of hosts) unreachableFrom.add(host)
  return () => {
    for (const host of hosts) unreachableFrom.delete(host)
  }
}

/**
 * Kills the broker that next sends a request of a random type. The request is lost, takes effect long after the kill,
 * or takes effect around the time of the kill.
 */
export function killAtRequest(simulation: ClusterSimulation): () => void {
  const { random, admin, bucket } = simulation
  const awaited = OPERATIONS[Math.floor(random() * OPERATIONS.length)]
  const kill = (host: BrokerHost): void => {
    if (!simulation.isInjectingFaults) return
    if (random() < 0.5) host.kill()
    else host.cutPower()
    admin.process.setTimer(random() * DOWNTIME_MS_MAX, () => {
      if (host.state === 'down') host.start()
    })
  }
  bucket!.onRequest = (host, operation) => {
    if (operation !== awaited) return null
    bucket!.onRequest = null
    const [when, effectMs, killMs] = (
      [
        ['before', Number.POSITIVE_INFINITY, 0],
        ['during', random() * LATE_MS_MAX, 0],
        ['after', 0, random() * FOLLOW_UP_MS_MAX],
      ] as const
    )[Math.floor(random() * 3)]!
    simulation.countEvent(`archive: a broker is killed ${when} a ${operation}`)
    admin.process.setTimer(killMs, () => kill(host))
    return effectMs
  }
  return () => {}
}

/** Removes an object, which an operator later puts back unless its name is in use again. */
export function loseObject(simulation: ClusterSimulation): () => void {
  const { objects, restoredKeys } = simulation.bucket!
  const keys = [...objects.keys()].filter(isRecordObject)
  // The newest objects can hold records that are still local.
  const key = keys[Math.floor((1 - simulation.random() ** 2) * keys.length)]
  if (key === undefined) return () => {}
  const bytes = objects.get(key)!
  objects.delete(key)
  simulation.events.add('bucket', `lost ${key}`)
  return () => {
    if (objects.has(key)) return
    objects.set(key, bytes)
    restoredKeys.add(key)
    simulation.events.add('bucket', `has ${key} again`)
  }
}
