import type { Environment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { openEncryption } from '../../broker/encryption/open-encryption.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { pendingMigrationOf } from '../../storage/directory/directory-format.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { hasRepairAdvice } from '../../storage/inspection/corrupt-journal-advice.ts'
import { overlayFileSystem } from '../../storage/inspection/overlay-file-system.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { listBrokerDirectories } from '../start/supervisor/process-directories.ts'
import { type Diagnosis, fail, ok, warn } from './host-checks.ts'

const CHECK = 'journal'
const STATES = {
  clean: 'shut down cleanly',
  unclean: 'not shut down cleanly: the next start will recover them',
  none: 'no journal yet: the next start will scan and import any logs',
}

/** Reports what a start would find in the data directory, and in that of each other process. Writes nothing. */
export async function checkStart(
  options: BrokerOptions,
  disk: FileSystem,
  environment: Environment,
): Promise<Diagnosis[]> {
  const { predictStart } = await import('../log/predict-start.ts')
  const results: Diagnosis[] = []
  for (const path of await listBrokerDirectories(disk, options.dataDirectory)) {
    if ((await pendingMigrationOf(disk, path)) !== null) {
      results.push(
        warn(CHECK, `the next start will migrate ${path}: first stop all brokers of the previous release`),
      )
      continue
    }
    const fileSystem = overlayFileSystem(disk)
    const encryption = await openEncryption({ options, fileSystem, environment, logger: silentLogger }, path)
    const isConfigured = path === options.dataDirectory && options.configuredText('node.id') !== null
    const start = await predictStart(
      encryption?.fileSystem ?? fileSystem,
      path,
      isConfigured ? options.nodeId : undefined,
    )
    const damaged = start.reports.flatMap(({ error }) => error ?? [])
    const advice = `run 'millrace log check ${path}'`
    if (start.refusal !== null) {
      const { kind, message } = start.refusal
      results.push(
        fail(
          CHECK,
          `the broker cannot start: ${message}${kind === 'corrupt' && !hasRepairAdvice(message) ? ` (${advice})` : ''}`,
        ),
      )
    } else if (damaged.length > 0) {
      const count = formatCount(damaged.length, 'damaged partition')
      results.push(warn(CHECK, `the broker would start with ${count} (${damaged[0]!.message}): ${advice}`))
    } else {
      results.push(ok(CHECK, `${formatCount(start.reports.length, 'partition')}, ${STATES[start.journal]}`))
    }
  }
  return results
}
