import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { DirectoryHealth } from '../../../../src/storage/files/directory-health.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { Journal } from '../../../../src/storage/journal/journal.ts'
import { TOPIC_ID } from '../../../support/fixtures/storage.ts'
import { ExpectedState } from '../durability-checker.ts'
import { withTime } from '../workload.ts'
import { type Trial, variation } from './fault-scenario.ts'

const GROUPS = 9
const RENAMES = 8

/** Checks that the Raft journal retries a rename after ENOSPC, but treats ENOSPC from fsync as data loss. */
export const journalNoSpace: Trial = {
  name: 'ENOSPC in a journal rename or fsync',
  async run() {
    for (let failing = 0; failing < RENAMES; failing++)
      await variation(`ENOSPC in rename ${failing}`, async () => {
        const { run, journal, health } = await openJournal()
        let renameCount = 0
        run.fileSystem.onOperation = ({ kind }) =>
          kind === 'rename' && renameCount++ === failing ? 'no-space' : null
        for (let partition = 0; partition < GROUPS; partition++)
          await withTime(run, journal.durable(create(journal, partition)))
        assert.equal(health.failure, null)
        assert(renameCount > failing, 'the failing rename was not reached')
        const reopened = await openJournal(run.fileSystem.crash())
        assert.equal(reopened.journal.groups.size, GROUPS)
      })
    await variation('ENOSPC in fsync', async () => {
      const { run, journal, health } = await openJournal()
      run.fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'no-space' : null)
      const outcome = journal.durable(create(journal, 0)).then(
        () => 'durable',
        () => 'lost',
      )
      assert.equal(await withTime(run, outcome), 'lost')
      assert.equal(health.failure?.kind, 'io')
    })
    return RENAMES + 1
  },
}

async function openJournal(fileSystem = new MemoryFileSystem()) {
  const environment = new ManualEnvironment()
  const health = new DirectoryHealth()
  await fileSystem.makeDirectory('/data')
  await fileSystem.syncDirectory('/')
  const journal = await Journal.open({
    fileSystem,
    environment,
    health,
    directory: '/data',
    compactBytes: 100,
  })
  return { run: { fileSystem, environment, expected: new ExpectedState() }, journal, health }
}

/** Appends a `create` entry and returns its log sequence number. */
function create(journal: Journal, partition: number): number {
  const ref = journal.nextRef()
  const marks = [{ term: 0, minor: 0, startOffset: 0, voters: ['1'], oldVoters: null }]
  const identity = { topicId: TOPIC_ID, topic: 't', partition, replicaId: TOPIC_ID }
  return journal.append({ type: 'create', ref, ...identity, term: 0, startOffset: 0, marks })
}
