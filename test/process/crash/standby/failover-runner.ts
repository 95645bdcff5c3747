import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { keepProcessAlive } from '../../../../src/base/environment.ts'
import { BACKUP_MS_MAX, PrimarySite, resultOf } from '../../../support/brokers/primary-site.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import type { Child } from '../../../support/runtime/child-process.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { httpRequest } from '../http-request.ts'
import { SurvivingProducers, type SwitchPlan } from '../surviving-producers/producers.ts'
import { StableAddresses } from '../surviving-producers/stable-addresses.ts'
import { webhookSettings } from '../webhooks/workload.ts'
import { FailoverClients } from './clients.ts'

/**
 * - `planned`: the operator fences the primary first.
 * - `crash`: the primary is killed, and returns after the promotion.
 * - `split`: the primary keeps running, and its clients keep writing.
 */
const SWITCHES = ['planned', 'crash', 'split'] as const
type SwitchKind = (typeof SWITCHES)[number]
const REGIONS = ['east', 'west']
const BACKUP_INTERVAL = '2s'
const PAUSE_MS_MAX = 1_000
/** About the time from the first write of a promotion to its last. */
const PROMOTION_MS = 400
const KILL_PROBABILITY = 0.2

/**
 * Switches `rounds` times between two regions, from a primary under load to its standby. Every second switch is
 * a failback. The last one is planned, so that the final state of the jobs is known. `entry` is the entry script
 * of `millrace`.
 */
export async function runFailovers(plan: SwitchPlan, entry = builtFile('bin/millrace.cjs')) {
  const { directory, rounds, seed, log } = plan
  const random = seededRandom(seed)
  const release = keepProcessAlive()
  // The processes live for seconds, which is too short for the optimizing compiler to pay off.
  const options = {
    settings: { ...webhookSettings('127.0.0.1'), 'transaction.state.log.num.partitions': '3' },
    nodeArguments: ['--no-opt', entry],
  }
  const addresses = await StableAddresses.open(1)
  const producers = new SurvivingProducers(plan, addresses)
  const siteOf = (round: number) =>
    PrimarySite.prepare(join(directory, REGIONS[round % 2]!), {
      ...options,
      listenersOf: (port) => StableAddresses.listenerSettings([addresses], round % 2, 1, port),
    })
  const sites = [await siteOf(0)]
  let clients: FailoverClients | undefined
  try {
    await sites[0]!.startBroker()
    await producers.start()
    // The clients draw at times that vary, so they must not share the sequence that chooses the faults.
    clients = await FailoverClients.create(sites[0]!, seededRandom(seed + 1))
    await clients.start(sites[0]!, false)
    let kinds: SwitchKind[] = []
    for (let round = 1; round <= rounds; round++) {
      if (kinds.length === 0) kinds = [...SWITCHES]
      const kind = round === rounds ? 'planned' : kinds.splice(Math.floor(random() * kinds.length), 1)[0]!
      const startMs = performance.now()
      const old = sites.at(-1)!
      const next = await siteOf(round)
      sites.push(next)
      const change = new RegionSwitch(old, next, kind, random)
      const untilMs = await change.run(clients)
      await clients.stop()
      await old.kill()
      await clients.checkPromoted(next, untilMs)
      await producers.moveTo(round % 2, next.bootstrap, untilMs)
      for (const { rule, detail } of producers.violations)
        clients.violations.report(rule, `round ${round}: ${detail}`)
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(0)
      const kills = change.kills.join(', ') || 'nothing'
      log?.(`round ${round} of ${rounds}, ${seconds} s: ${kind}; also killed: ${kills}`)
      if (clients.violations.list().length > 0) break
      for (const path of [old.data, old.repository]) await rm(path, { recursive: true })
      await clients.start(next, kind === 'planned')
    }
    if (clients.violations.list().length === 0) await clients.checkHistories()
    return {
      violations: clients.violations.list(),
      counts: { ...clients.counts, producers: producers.counts },
    }
  } finally {
    clients?.close()
    await producers.close()
    addresses.close()
    for (const site of sites) await site.kill()
    release()
  }
}

/** One switch from a primary to a new standby, with random kills. */
class RegionSwitch {
  readonly kills: string[] = []
  readonly #old: PrimarySite
  readonly #next: PrimarySite
  readonly #kind: SwitchKind
  readonly #random: () => number

  constructor(old: PrimarySite, next: PrimarySite, kind: SwitchKind, random: () => number) {
    this.#old = old
    this.#next = next
    this.#kind = kind
    this.#random = random
  }

  /** Resolves to the time before which no acknowledged write may be lost. Both brokers are then running. */
  async run(clients: FailoverClients): Promise<number> {
    const old = this.#old
    const schedules = [await old.schedule(BACKUP_INTERVAL)]
    let follower = await old.follow(this.#next.data)
    await clients.waitForProgress()
    await this.#maybeKill('follower', async () => {
      await follower.kill('SIGKILL')
      follower = await old.follow(this.#next.data)
    })
    await this.#maybeKill('backup schedule', async () => {
      await schedules[0]!.kill('SIGKILL')
      schedules.push(await old.schedule(BACKUP_INTERVAL))
    })
    await this.#maybeKill('primary', () => this.#restartOld())
    await sleep(this.#random() * PAUSE_MS_MAX)
    await this.#maybeKill('follower at the end', () => follower.kill('SIGKILL'))
    if (this.#kind === 'crash') await old.killBroker()
    // `backup promote` sets the fence itself, but requires a running follower for that.
    if (this.#kind === 'planned' && (this.kills.includes('follower at the end') || this.#random() < 0.3)) {
      await resultOf(old.run('cluster', 'fence', '--reason', 'planned switch'))
      await this.#maybeKill('fenced primary', () => this.#restartOld(), 0)
    }
    const promotedMs = await this.#promote()
    await Promise.all([this.#startNext(), this.#expectFence(schedules.at(-1)!), follower.exited])
    if (this.#kind === 'planned') return Number.POSITIVE_INFINITY
    // The promotion must have every backup that was reported as created.
    const reported = schedules.flatMap(({ stdout }) => stdout.trim().split('\n'))
    return Math.max(promotedMs, ...reported.map((line) => Date.parse(JSON.parse(line).created_at)))
  }

  async #maybeKill(victim: string, kill: () => Promise<unknown>, pauseMsMax = PAUSE_MS_MAX): Promise<void> {
    if (this.#random() >= KILL_PROBABILITY) return
    await sleep(this.#random() * pauseMsMax)
    this.kills.push(victim)
    await kill()
  }

  async #restartOld(): Promise<void> {
    await this.#old.killBroker()
    await this.#old.startBroker()
  }

  /** Resolves to the time of the promoted backup, or to 0 if a kill has swallowed that output. */
  async #promote(): Promise<number> {
    const { data } = this.#next
    const start = () => (this.#kind === 'planned' ? this.#old.promote(data) : this.#old.failOver(data))
    let promotion = start()
    // A kill is only of interest once the promotion has started to write.
    while (!existsSync(join(data, 'promotion-id')) && promotion.process.exitCode === null) await sleep(5)
    const kill = async () => {
      if ((await promotion.kill('SIGKILL')).code === 0) return void this.kills.pop()
      promotion = start()
    }
    await this.#maybeKill('promotion', kill, PROMOTION_MS)
    const promoted = await resultOf<{ readonly created_at?: string; readonly final?: boolean }>(promotion)
    if (this.#kind === 'planned' && promoted.final === false)
      throw new Error('a planned switch promoted an early backup')
    return Date.parse(promoted.created_at ?? '') || 0
  }

  async #startNext(): Promise<void> {
    const afterMs = this.#random() * 2 * PAUSE_MS_MAX
    await this.#maybeKill('new primary', () => this.#next.killWhileStarting(afterMs), 0)
    await this.#next.startBroker()
  }

  async #expectFence(schedule: Child): Promise<void> {
    if (this.#kind === 'crash') await this.#old.startBroker()
    await schedule.waitFor('stderr', /"fenced cluster /, BACKUP_MS_MAX)
    const write = await httpRequest(this.#old.http, 'POST', 'counters/web', { body: { name: 'late', by: 1 } })
    if (!JSON.stringify(write).includes('is fenced'))
      throw new Error(`the old primary did not reject a write as fenced: ${JSON.stringify(write)}`)
  }
}
