import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { LinkPromotion } from '../../../../sdk/javascript/src/generated/paths.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { runCli } from '../../../support/clients/run-cli.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { COPY_SETTINGS } from '../exactly-once/crash-runner.ts'
import { PRODUCED_TOPIC, SurvivingProducers, type SwitchPlan } from '../surviving-producers/producers.ts'
import { StableAddresses } from '../surviving-producers/stable-addresses.ts'

const BROKERS = 3
const LINK = 'other'
const LOAD_MS_MAX = 2_000
/** Exceeds the lag that a healthy link reports. */
const LINK_DOWN_MS = 8_000
const RESPONSES_LOST_MS = 1_500
/**
 * The fault before the kill of a cluster. Without the link, the mirror lacks acknowledged batches. Without responses, it
 * has batches that the producers will retry.
 */
const DISASTERS = ['sudden', 'link down', 'responses lost'] as const

interface Site {
  readonly index: number
  readonly brokers: BrokerCluster
  /** Runs a `millrace` command. Resolves to its JSON output, or rejects with its error. */
  run(line: string): Promise<string>
}

/**
 * Switches `rounds` times from one cluster to its mirror and back, with the commands of docs/operations/link-failover.md. Odd
 * rounds start with a failover, and even ones with a planned promotion. `entry` is the brokers' entry script.
 */
export async function runLinkSwitches(plan: SwitchPlan, entry?: string) {
  const { directory, rounds, seed, log } = plan
  const random = seededRandom(seed)
  const clients = await StableAddresses.open(BROKERS)
  const source = await StableAddresses.open(BROKERS)
  const east = await prepareSite(join(directory, 'east'), 0, [clients, source], entry)
  const west = await prepareSite(join(directory, 'west'), 1, [clients, source], entry)
  const producers = new SurvivingProducers(plan, clients)
  try {
    await Promise.all([east.brokers.startAll(), west.brokers.startAll()])
    await producers.start()
    for (let step = 0; step < 2 * rounds && producers.violations.length === 0; step++) {
      const startMs = performance.now()
      const [old, next] = step % 2 === 0 ? [east, west] : [west, east]
      const isDisaster = step % 4 === 0
      source.pointAt(old.index)
      const linked = await addLink(next, source, step % 4 === 1)
      await next.run(`link promote ${LINK} --dry-run`)
      await sleep(random() * LOAD_MS_MAX)
      const { lossFromMs, summary } = isDisaster
        ? await failOver(old, next, DISASTERS[(seed + step / 4) % DISASTERS.length]!, { source, clients })
        : await promote(old, next)
      await next.run('cluster unfence')
      const lostCount = await producers.moveTo(next.index, next.brokers.bootstrap, lossFromMs)
      await next.run(`link delete ${LINK}`)
      if (isDisaster) await Promise.all(old.brokers.ids.map((id) => old.brokers.start(id)))
      await old.run('cluster fence --reason failback --allow-links')
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(0)
      log?.(
        `switch ${step + 1} of ${2 * rounds}, ${seconds} s: ${linked}, ${summary}, ${lostCount} records lost`,
      )
    }
    return { violations: producers.violations, counts: producers.counts }
  } finally {
    await Promise.all([producers.close(), east.brokers.killAll(), west.brokers.killAll()])
    clients.close()
    source.close()
  }
}

async function prepareSite(
  directory: string,
  index: number,
  addresses: readonly StableAddresses[],
  entry?: string,
): Promise<Site> {
  await mkdir(directory)
  const ports = await freePorts(3 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, broker) => ({
    host: '127.0.0.1',
    port: ports[3 * broker]!,
    peerPort: ports[3 * broker + 1]!,
    httpPort: ports[3 * broker + 2]!,
    settings: StableAddresses.listenerSettings(addresses, index, broker + 1, ports[3 * broker]!),
  }))
  const { host, port, httpPort } = hosts[0]!
  return {
    index,
    brokers: new BrokerCluster({
      directory,
      hosts,
      settings: COPY_SETTINGS,
      readyMs: 120_000,
      ...(entry && { entryOf: () => entry }),
    }),
    async run(line) {
      const http = line.startsWith('topic') ? '' : `--http ${host}:${httpPort}`
      // The startup time of a process would count towards the permitted loss.
      const { exitCode, out, notes } = await runCli(port, `${line} ${http} --json`)
      if (exitCode !== 0) throw new Error(`millrace ${line} failed in ${directory}: ${out}${notes}`)
      return out
    },
  }
}

async function addLink(site: Site, source: StableAddresses, mayHaveDiverged: boolean): Promise<string> {
  const add = `link create ${LINK} --from ${source.bootstrap} --topics ${PRODUCED_TOPIC} --attach`
  try {
    await site.run(add)
    return 'linked'
  } catch (error) {
    if (!mayHaveDiverged || !/diverged/.test(String(error))) throw error
    await site.run(`topic delete ${PRODUCED_TOPIC}`)
    await site.run(add)
    return 'diverged topic copied again'
  }
}

async function promote(old: Site, next: Site) {
  await old.run('cluster fence --reason switch')
  await next.run(`link promote ${LINK}`)
  return { lossFromMs: Number.POSITIVE_INFINITY, summary: 'promoted' }
}

async function failOver(
  old: Site,
  next: Site,
  disaster: (typeof DISASTERS)[number],
  { source, clients }: Record<'source' | 'clients', StableAddresses>,
) {
  if (disaster === 'link down') {
    source.disconnect()
    await sleep(LINK_DOWN_MS)
  } else if (disaster === 'responses lost') {
    clients.dropResponses()
    await sleep(RESPONSES_LOST_MS)
  }
  await old.brokers.killAll()
  const startMs = Date.now()
  const { lag_seconds: seconds } = JSON.parse(await next.run(`link failover ${LINK}`)) as LinkPromotion
  // An election in the mirror makes the lag unknown, which permits any loss.
  return {
    lossFromMs: seconds === null ? 0 : startMs - seconds * 1_000,
    summary: `failed over (${disaster}) with a lag of ${seconds ?? 'unknown'} s`,
  }
}
