import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { COPIES, type Copy, type DataSet, diskWith, type Files, loadFiles, saveFiles } from './data-set.ts'
import { Site, Workspace } from './site.ts'
import { missingSamples } from './stored-kinds.ts'

/** Fields whose values depend on the process or on the exact time. Only their presence is checked. */
const VOLATILE_FIELDS: readonly RegExp[] = [
  /\.(port|leader_epoch|now_ms|expires_in_ms|reset_ms|lag_ms|oldest_waiting_ms)$/,
  // The message of a problem may change.
  /^http GET topics\/appended\/records\.detail$/,
  // New tokens and leases.
  /^http POST (queues\/\w+\/take.*\.token|limit-checks\.lease)$/,
  // Statistics since the leader started.
  /limit.*\.counts\.\w+$/,
  /webhook.*\.state\.(delivered|failed|dead)$/,
  // A paused link has not contacted its source since the start.
  /link.*\.(lag_records|lag_seconds|sync_age_seconds|source_end_offset)$/,
]

/** The recorded responses that were wrong. The stored data is the same. */
const CORRECTED: readonly RegExp[] = [
  // A percentile is the value at the nearest rank.
  /^http GET counters\/web\/home\/quantiles\.quantiles\.[12]\.value: expected 12\.5217, found 307\.221$/,
]

/** The differences that a restore causes by design. */
const CHANGED_BY_RESTORE: readonly RegExp[] = [
  // It aborts open transactions. Their records must stay invisible.
  /^(http GET transactions\/open|cli transaction describe open\.0)\.(state|producer_epoch|partitions):/,
  /^commitTransaction open: .* found "PRODUCER_FENCED"$/,
  /^values open: .* found \[\]$/,
  // It removes the members of groups, and keeps their offsets. The group `consumer` has none.
  /^(http GET groups\/\w+|cli group describe \w+\.0)\.(state|member_count|assignor|members|\w+\.\d+\.member_id):/,
  /^cli group describe consumer\.0\.partitions: .* found \[\]$/,
  // It puts retention on hold, so the history topics have no expiry date.
  /^cli erase describe \w+\.0\.other_copies\.\d+\.(expires_at_ms: .* found null|hint: .*release-retention'")$/,
  // It revokes portal links, and drops the states of brokers.
  /^http GET (tenants\/acme\/portal-links\.links: .* found \[\]$|\/api\/link failed: .* 401 )/,
  /^configs broker \.\w+\.brokers:/,
]

/** Returns all differences of a data set's copies from their source, and the stored types that it lacks. */
export async function problemsOf(dataSet: DataSet): Promise<string[]> {
  const problems = await missingSamples(dataSet)
  for (const copy of COPIES)
    problems.push(...(await differencesIn(dataSet, copy)).map((line) => `${copy}: ${line}`))
  return problems
}

/** Opens a copy with this build, and returns how its responses differ from the stored ones. */
export async function differencesIn({ wallMs, copies, probes }: DataSet, copy: Copy): Promise<string[]> {
  const { files, settings } = copies[copy]
  const space = new Workspace(wallMs)
  const differences: string[] = []
  try {
    const site = await Site.start(
      space,
      copy === 'backup' ? await restore(space, files) : diskWith(files),
      settings,
    )
    await space.pass(5_000)
    for (const [request, expected] of probes) {
      const label = request.filter((part) => typeof part === 'string').join(' ')
      const found = await site.probe(request).then(
        (actual) => [...compare(label, expected, actual)],
        (error: unknown) => [`${label} failed: ${error}`],
      )
      differences.push(...found)
    }
    await site.stop()
    differences.push(...site.logLines.filter((line) => line.startsWith('ERROR')))
  } finally {
    space.close()
  }
  const intended = copy === 'backup' ? [...CORRECTED, ...CHANGED_BY_RESTORE] : CORRECTED
  return differences.filter((line) => !intended.some((one) => one.test(line)))
}

/** Verifies and restores the repository in `files` with the CLI. Resolves to a disk that also has `files`. */
export async function restore(space: Workspace, files: Files): Promise<MemoryFileSystem> {
  saveFiles(space.directory, files)
  const hasArchive = Object.keys(files).some((path) => path.startsWith('/archive/'))
  const archive = hasArchive ? ' --archive ~/archive --archive-key-file ~/etc/archive.key' : ''
  const repository = `~/backups --key-file ~/etc/backup.key${archive}`
  await space.cli(`backup verify ${repository}`)
  await space.cli(`backup restore ${repository} --data ~/data`)
  return diskWith({ ...files, ...loadFiles(space.directory, '/data') })
}

/** Yields each part of `expected` that `actual` lacks. `actual` may have additional fields. */
function* compare(path: string, expected: unknown, actual: unknown): Generator<string> {
  if (typeof expected === 'object' && expected !== null && typeof actual === 'object' && actual !== null) {
    if (!Array.isArray(expected) || (Array.isArray(actual) && actual.length === expected.length)) {
      for (const [key, value] of Object.entries(expected))
        yield* compare(`${path}.${key}`, value, (actual as Record<string, unknown>)[key])
      return
    }
  }
  if (expected === actual || (actual !== undefined && VOLATILE_FIELDS.some((field) => field.test(path))))
    return
  yield `${path}: expected ${JSON.stringify(expected)}, found ${JSON.stringify(actual)}`
}
