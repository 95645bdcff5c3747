import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { writeFenceOf } from '../../broker/metadata/write-fence.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import type { SwitchRequest, SwitchState } from '../../model/broker/write-fence.ts'
import { Keyring, parseKeyFile, SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { criticalSpaceBytes } from '../../storage/files/disk-space-monitor.ts'
import { readFileIfExists } from '../../storage/files/file-system.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { PromotedError, throwIfPromoted } from '../repository/promotion.ts'
import { isFinalBackup, readMetadata } from './backup-reader.ts'
import { DISK_HEADROOM_BYTES, type RestoreResult, type RestoreTarget } from './restore.ts'
import {
  checkPromotion,
  discardPromotionId,
  lockPromotion,
  newestBackup,
  type PendingPromotion,
  type PromoteOptions,
  promoteStandby,
  readPromotionId,
  readStandbyBackup,
} from './standby.ts'
import { describeLag, readStatus } from './standby-lag.ts'

const POLL_MS = 250
/** The standby needs disk space for about this many more backups. */
const PENDING_BACKUPS = 4
/** A restore lists this folder, and ignores names that are not numbers. */
const PROBE_PREFIX = 'restores/probe-'
const UNDO_HINT = 'run the same command again to continue, or with --cancel to undo the switch'

/** A planned switch was not completed. The message states whether the primary accepts writes. */
export class SwitchError extends Error {
  override readonly name = 'SwitchError'
}

/** Why the primary has not run a step, or may not have. */
interface PrimaryFailure {
  readonly error: string
  /** Whether a retry is pointless, as without the permission. */
  readonly isPermanent: boolean
}

/** Dependencies and options of a planned switch. */
export interface SwitchOptions extends Omit<PromoteOptions, 'isDrill' | 'approve'> {
  readonly primary: (request: SwitchRequest) => Promise<SwitchState | PrimaryFailure>
  /** The timeout of each wait: for a current standby, for the fence, and for the final backup. */
  readonly waitMs: number
  readonly needsSecretsKey: boolean
  /** Undoes the switch, if that is still possible. */
  readonly signal: AbortSignal
  readonly log: (line: string) => void
}

/** The reason names the new cluster, so that a later attempt recognizes its own fence. */
function reasonOf(newClusterId: string | null): string {
  return `planned switch to cluster ${newClusterId ?? 'unknown'}`
}

/** Returns a description of another standby's claim on the primary, or null if there is none. */
function describeRival(fence: SwitchState['fence'], reason: string): string | null {
  if (fence?.isReplaced !== true || fence.replacedBy === reason) return null
  return `another standby has replaced the primary or is about to (${fence.replacedBy ?? fence.reason}): use that standby or cancel its switch, or if it is lost for good, run millrace backup failover`
}

/**
 * Switches from a running primary to this standby without losing a write (ADR 111). It runs the checks, fences the
 * primary, waits for a backup of that fence, and promotes. After a crash, call it again. Resolves to null if an
 * earlier call has finished.
 * @throws SwitchError, after removing its own fence if that is safe
 * @throws PromotedError if another standby was promoted
 */
export async function switchToStandby(options: SwitchOptions): Promise<RestoreResult | null> {
  const approve = (pending: PendingPromotion) => new PlannedSwitch(options, pending.oldClusterId).run(pending)
  try {
    return await promoteStandby({ ...options, isDrill: false, approve })
  } catch (error) {
    rethrowAssertion(error)
    if (error instanceof SwitchError || error instanceof PromotedError) throw error
    if ((await readPromotionId(options).catch(() => '')) === null) throw error
    throw new SwitchError(`${messageOf(error)}. The primary may be fenced and reject writes: ${UNDO_HINT}`)
  }
}

/** Runs the checks of a planned switch, and logs its plan. Changes nothing. @throws SwitchError */
export async function checkSwitch(options: SwitchOptions): Promise<void> {
  const applied = await readStandbyBackup(options)
  if (await checkPromotion({ ...options, isDrill: false }, applied))
    return options.log('the promotion has started and cannot be undone; the next run finishes it')
  await new PlannedSwitch(options, applied.clusterId).check()
}

/**
 * Undoes an interrupted switch. Resolves to a sentence about the primary's state.
 * @throws SwitchError if the promotion has started, or the primary still rejects writes
 */
export async function cancelSwitch(options: SwitchOptions): Promise<string> {
  const applied = await readStandbyBackup(options)
  const lock = await lockPromotion(options)
  try {
    if (await checkPromotion({ ...options, isDrill: false }, applied))
      throw new SwitchError(
        'the promotion has started and cannot be undone: run the command without --cancel',
      )
    const id = await readPromotionId(options)
    const { isUndone, message } = await new PlannedSwitch(options, applied.clusterId).undo(id, true)
    if (!isUndone) throw new SwitchError(message)
    return message
  } finally {
    lock.release()
  }
}

/**
 * Returns what to do if a standby's secrets key is missing, or lacks one of the primary's `keyIds`. Otherwise returns
 * null.
 */
export async function secretsKeyAdvice(
  { fileSystem, path }: RestoreTarget,
  keyIds: readonly string[] = [],
): Promise<string | null> {
  const file = `${path}/${SECRETS_KEY_NAME}`
  const keys = parseKeyFile((await readFileIfExists(fileSystem, file))?.toString() ?? '')
  const missing = keyIds.find((id) => !new Keyring(keys ?? []).keyIds.includes(id))
  if (keys !== null && missing === undefined) return null
  const problem = keys === null ? 'is missing or invalid' : `lacks the primary's key ${missing}`
  return `${file} ${problem}, so webhooks and links could not decrypt their secrets; copy the primary's key file there`
}

/** The steps of a planned switch that come before the promotion, and can be undone. */
class PlannedSwitch {
  readonly #options: SwitchOptions
  readonly #clusterId: string
  /** Whether a request to set the fence got no response, so that it can still take effect. */
  #isFenceInDoubt = false

  constructor(options: SwitchOptions, clusterId: string) {
    this.#options = options
    this.#clusterId = clusterId
  }

  async run({ storedId, reserveId }: PendingPromotion): Promise<void> {
    const { log } = this.#options
    let id = storedId
    try {
      await this.check()
      this.#throwIfInterrupted()
      id = await reserveId()
      const reason = reasonOf(id)
      log(`fencing the primary; if this command is killed, ${UNDO_HINT}`)
      const fenceId = await this.#fence(reason)
      log('fenced the primary; waiting for the final backup')
      const { sequence } = await this.#waitForFinalBackup(fenceId)
      // After this step, `cluster unfence` fails, so the final backup stays final.
      const { fence } = await this.#request({ step: 'commit', reason, fenceId })
      if (fence?.id !== fenceId) throw new SwitchError('the fence was removed or changed during the switch')
      if (fence.replacedBy !== reason) throw new SwitchError('another switch was faster')
      log(`backup ${sequence} has every write of the primary; promoting it`)
    } catch (error) {
      rethrowAssertion(error)
      if (error instanceof PromotedError) throw error
      const outcome = id === null ? 'the primary was not changed' : (await this.undo(id, false)).message
      throw new SwitchError(`nothing was promoted: ${messageOf(error)}; ${outcome}`, { cause: error })
    }
  }

  /** Reports all problems at once, so that an operator need not find them one by one. @throws SwitchError */
  async check(): Promise<void> {
    const { repository, path, needsSecretsKey, log } = this.#options
    const first = await newestBackup(repository)
    const { fence, downBrokers, obstacle, secretsKeyIds } = await this.#request(
      { step: 'check', reason: 'check' },
      0,
    )
    const keyAdvice = needsSecretsKey ? await secretsKeyAdvice(this.#options, secretsKeyIds) : null
    throwIfAny([
      describeRival(fence, reasonOf(await readPromotionId(this.#options))),
      obstacle && `${obstacle}; start the brokers that have these partitions`,
      fence?.allowsLinks
        ? 'the primary is fenced with --allow-links: fence it again without that flag'
        : null,
      keyAdvice && `${keyAdvice}, or pass --without-secrets-key`,
      await this.#probeRepository(),
    ])
    log(`checked the primary ${this.#clusterId}: it allows the switch, and every partition has a leader`)
    if (downBrokers.length > 0)
      log(
        `these brokers are down: ${downBrokers.join(', ')}; acks=1 writes that only they have are not included`,
      )
    log(
      `checked that ${repository.store.url} is writable${needsSecretsKey ? `, and ${SECRETS_KEY_NAME}` : ''}`,
    )
    // If the outage has already begun, waiting for another backup would only prolong it.
    if (fence === null) await this.#waitUntilCurrent(first)
    else log(`the primary is already fenced: ${fence.reason}`)
    throwIfAny([await this.#checkDiskSpace()])
    log(`plan: fence cluster ${this.#clusterId}, wait for one more backup, and promote ${path}`)
  }

  async #probeRepository(): Promise<string | null> {
    const { repository, environment } = this.#options
    const key = PROBE_PREFIX + environment.randomBytes(8).toString('hex')
    try {
      await repository.store.put(key, Buffer.from('probe\n'))
    } catch (error) {
      rethrowAssertion(error)
      return `cannot write to the repository: ${messageOf(error)}`
    }
    // A promotion needs no permission to delete.
    await repository.store.delete(key).catch(rethrowAssertion)
    return null
  }

  async #checkDiskSpace(): Promise<string | null> {
    const { fileSystem, path, repository } = this.#options
    const { sequence, newBytes } = await newestBackup(repository)
    const freeBytes = await fileSystem.freeBytes(path)
    const totalBytes = await fileSystem.totalBytes(path)
    const reservedBytes = criticalSpaceBytes(totalBytes, BrokerOptions.from({}).diskSpaceLimits)
    const neededBytes =
      reservedBytes + DISK_HEADROOM_BYTES + (sequence === 1 ? 0 : PENDING_BACKUPS * newBytes)
    if (freeBytes >= neededBytes) return null
    return `${path} has ${Math.floor(freeBytes / 1e6)} MB of free disk space, but the last backups and the new broker need ${Math.ceil(neededBytes / 1e6)} MB`
  }

  /** Only a new backup that the follower applies proves that both processes are running. */
  async #waitUntilCurrent(first: BackupManifest): Promise<void> {
    const { repository, waitMs, log } = this.#options
    log('waiting for the standby to apply a new backup')
    const lagMs = await this.#poll(async () => {
      const status = await readStatus(this.#options)
      const { sequence, behindCount } = await newestBackup(repository, first)
      if (status === null) return 'the follower is not running: start millrace backup restore --follow'
      if (sequence === first.sequence)
        return 'there is no new backup: check that millrace backup schedule is running'
      if (behindCount > 0) return `backup ${sequence} is partial: check the log of millrace backup schedule`
      if ((status.sequence ?? 0) > first.sequence && status.lagMs !== null && status.lagMs <= waitMs)
        return { value: status.lagMs }
      return `the standby is not current (${describeLag(status.lagMs)}): let it catch up, or raise --wait`
    })
    log(`checked that backups are running and the standby is current: ${describeLag(lagMs)}`)
  }

  /** Resolves to the ID of the confirmed fence. */
  #fence(reason: string): Promise<string> {
    return this.#poll(async () => {
      const { fence, obstacle } = await this.#request({ step: 'fence', reason })
      return fence?.isConfirmed ? { value: fence.id } : (obstacle ?? 'the fence was removed')
    })
  }

  /** A backup of an earlier fence is not final, because the primary has accepted writes since. */
  #waitForFinalBackup(fenceId: string): Promise<BackupManifest> {
    const { repository } = this.#options
    let known: BackupManifest | null = null
    return this.#poll(async () => {
      const backup = await newestBackup(repository, known)
      await throwIfPromoted(repository.store)
      const metadata = backup === known ? null : await readMetadata(repository.store, backup)
      known = backup
      if (metadata !== null && isFinalBackup(backup, metadata) && writeFenceOf(metadata)!.id === fenceId)
        return { value: backup }
      return 'there is no complete backup of the fenced primary: check the log of millrace backup schedule'
    })
  }

  /** Removes the fence that this standby has set. With `isForced`, the repository must have no promotion. */
  async undo(id: string | null, isForced: boolean): Promise<{ isUndone: boolean; message: string }> {
    const reason = reasonOf(id)
    const failure = (message: string) => ({ isUndone: false, message })
    try {
      const { fence } = await this.#request({ step: 'cancel', reason, isForced })
      const rival = describeRival(fence, reason)
      if (rival !== null) return failure(`the primary rejects writes, because ${rival}`)
      if (fence?.reason === reason || fence?.replacedBy === reason)
        return failure(`the primary is still fenced and rejects writes: ${UNDO_HINT}`)
      if (fence !== null)
        return failure(
          `the primary rejects writes because of a fence that this standby did not set (${fence.reason}): to remove it, run millrace cluster unfence`,
        )
    } catch (error) {
      if (!(error instanceof SwitchError)) throw error
      return failure(`the primary may still be fenced and reject writes (${error.message}): ${UNDO_HINT}`)
    }
    // Copies of this directory must not share the ID, or each of them could win the promotion.
    if (id !== null && !this.#isFenceInDoubt) await discardPromotionId(this.#options)
    const doubt = this.#isFenceInDoubt
      ? '. If a delayed request still fences it, run the command with --cancel'
      : ''
    return { isUndone: true, message: `the primary is not fenced and accepts writes${doubt}` }
  }

  /** Runs a step on the primary, and retries for `retryMs`. @throws SwitchError */
  async #request(
    request: Omit<SwitchRequest, 'clusterId'>,
    retryMs = this.#options.waitMs,
  ): Promise<SwitchState> {
    const { primary, environment, repository } = this.#options
    for (const endMs = environment.monotonicMs() + retryMs; ; await sleep(environment, POLL_MS)) {
      const response = await primary({ ...request, clusterId: this.#clusterId })
      if (!('error' in response)) {
        if (response.clusterId === this.#clusterId) return response
        throw new SwitchError(
          `the address leads to cluster ${response.clusterId}, but ${repository.store.url} belongs to cluster ${this.#clusterId}: pass the primary's address with --http`,
        )
      }
      this.#isFenceInDoubt ||= request.step === 'fence'
      const hint = request.step === 'check' && !response.isPermanent
      if (response.isPermanent || environment.monotonicMs() >= endMs)
        throw new SwitchError(
          `${response.error}${hint ? '; pass the HTTP address of a working broker with --http, or, if the primary is lost, run millrace backup failover' : ''}`,
        )
      if (request.step !== 'cancel') this.#throwIfInterrupted()
    }
  }

  /** Repeats `attempt` while it returns the reason why it has no value. @throws SwitchError with the last reason */
  async #poll<Value>(attempt: () => Promise<{ readonly value: Value } | string>): Promise<Value> {
    const { environment, waitMs, signal } = this.#options
    for (const endMs = environment.monotonicMs() + waitMs; ; await sleep(environment, POLL_MS, signal)) {
      this.#throwIfInterrupted()
      const result = await attempt().catch((error: unknown) => {
        // Pruning can delete a backup while it is read.
        if (isStoreError(error, 'unavailable', 'missing')) return error.message
        throw error
      })
      if (typeof result !== 'string') return result.value
      if (environment.monotonicMs() >= endMs) throw new SwitchError(result)
    }
  }

  #throwIfInterrupted(): void {
    if (this.#options.signal.aborted) throw new SwitchError('the command was interrupted')
  }
}

function throwIfAny(problems: readonly (string | null)[]): void {
  const found = problems.filter((problem) => problem !== null)
  if (found.length > 0) throw new SwitchError(found.join('. Also, '))
}
