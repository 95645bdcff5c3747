import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { keepProcessAlive } from '../../../../src/base/environment.ts'
import { BACKUP_MS_MAX, PrimarySite, resultOf } from '../../../support/brokers/primary-site.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { MillraceCrashPlan } from '../crashing-broker.ts'
import { httpRequest } from '../http-request.ts'
import { webhookSettings } from '../webhooks/workload.ts'
import { FailoverClients } from './clients.ts'

/**
 * - `planned`: the operator fences the primary first.
 * - `crash`: the primary is killed, and returns after the promotion.
 * - `split`: the primary keeps running, and its clients keep writing.
 */
const SWITCHES = ['planned', 'crash', 'split'] as const
const SETTINGS = webhookSettings('127.0.0.1')
const BACKUP_INTERVAL = '400ms'
const PAUSE_MS_MAX = 1_000
const KILL_PROBABILITY = 0.4

interface Promoted {
  readonly createdAt?: string
  readonly final?: boolean
}

/** Switches `rounds` times from a primary under load to its standby, which becomes the next primary. */
export async function runFailovers({ directory, rounds, seed, log }: MillraceCrashPlan) {
  const random = seededRandom(seed)
  const release = keepProcessAlive()
  let site = await PrimarySite.start(join(directory, 'site-0'), SETTINGS)
  let clients: FailoverClients | undefined
  try {
    clients = await FailoverClients.create(site, random)
    let kinds: (typeof SWITCHES)[number][] = []
    for (let round = 1, wasLossless = false; round <= rounds; round++) {
      if (kinds.length === 0) kinds = [...SWITCHES]
      const kind = kinds.splice(Math.floor(random() * kinds.length), 1)[0]!
      const standby = join(directory, `site-${round}`)
      const startMs = performance.now()
      await clients.start(site, wasLossless)
      const { untilMs, kills } = await switchOver(site, standby, kind, random)
      await clients.stop()
      const old = site
      await old.kill()
      site = await PrimarySite.start(standby, SETTINGS)
      await clients.checkPromoted(site, untilMs)
      wasLossless = kind === 'planned'
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(0)
      log?.(
        `round ${round} of ${rounds}, ${seconds} s: ${kind}; also killed: ${kills.join(', ') || 'nothing'}`,
      )
      if (clients.violations.list().length > 0) break
      for (const path of [old.data, old.repository]) await rm(path, { recursive: true })
    }
    await clients.checkHistories()
    return { violations: clients.violations.list(), counts: clients.counts }
  } finally {
    clients?.close()
    await site.kill()
    release()
  }
}

/** Sets up a standby and promotes it. Returns the time before which no acknowledged write may be lost. */
async function switchOver(
  site: PrimarySite,
  standby: string,
  kind: (typeof SWITCHES)[number],
  random: () => number,
) {
  const kills: string[] = []
  const shouldKill = async (victim: string): Promise<boolean> => {
    if (random() >= KILL_PROBABILITY) return false
    await sleep(random() * PAUSE_MS_MAX)
    kills.push(victim)
    return true
  }
  const schedule = await site.schedule(BACKUP_INTERVAL)
  let follower = await site.follow(standby)
  if (await shouldKill('follower')) {
    await follower.kill('SIGKILL')
    follower = await site.follow(standby)
  }
  if (await shouldKill('primary')) {
    await site.killBroker()
    await site.startBroker()
  }
  await sleep(random() * PAUSE_MS_MAX)
  if (await shouldKill('follower at the end')) await follower.kill('SIGKILL')
  if (kind === 'planned') await resultOf(site.run('cluster', 'fence', '--reason', 'planned switch'))
  if (kind === 'crash') await site.killBroker()
  const promote = () => site.promote(standby, ...(kind === 'planned' ? [] : ['--accept-loss']))
  let promotion = promote()
  let killedOutput = ''
  if (await shouldKill('promotion')) {
    killedOutput = (await promotion.kill('SIGKILL')).stdout
    promotion = promote()
  }
  const promoted = {
    ...JSON.parse(killedOutput || '{}'),
    ...(await resultOf<Promoted>(promotion)),
  } as Promoted
  if (kind === 'planned' && promoted.final === false)
    throw new Error('a planned switch promoted an early backup')
  if (kind === 'crash') await site.startBroker()
  await schedule.waitFor('stderr', /"fenced cluster /, BACKUP_MS_MAX)
  await follower.exited
  const write = await httpRequest(site.http, 'POST', 'counters/web', { body: { name: 'late', by: 1 } })
  if (write?.status === 200) throw new Error('the old primary still accepts writes')
  // The promotion must have every backup that was reported as created.
  const reportedMs = Date.parse(JSON.parse(schedule.stdout.trim().split('\n').at(-1)!).createdAt)
  const backupMs = Math.max(reportedMs, Date.parse(promoted.createdAt ?? '') || 0)
  return { untilMs: kind === 'planned' ? Number.POSITIVE_INFINITY : backupMs, kills }
}
