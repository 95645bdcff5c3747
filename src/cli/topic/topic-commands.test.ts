import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { AdminApi } from '../../../test/support/fixtures/admin-api.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { ensureTopic } from '../../kafka-client/admin/topic-admin.ts'

let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start()
})
afterAll(() => api.stop())

const cli = (args: string) => runCli(api.brokers[0]!.port, args)

it('topic create --if-not-exists fails for each setting that differs, and continues with other topics', async () => {
  await cli('topic create usage')
  const { exitCode, notes } = await cli('topic create usage other -p 6 -c retention.ms=1000 --if-not-exists')
  expect(exitCode).toBe(1)
  expect(notes[0]).toContain(
    'the partition count is 1 instead of 6, and retention.ms is 604800000 instead of 1000',
  )
  expect(notes[1]).toContain('created topic other')
})

it('topic create --if-not-exists accepts defaults and other spellings of the same value', async () => {
  await cli('topic create same -c cleanup.policy=compact,delete -c segment.ms=60000')
  const configs = '-c cleanup.policy=delete,compact -c retention.ms=604800000 -c allow.ignored.headers=FALSE'
  expect(await cli(`topic create same -p 1 ${configs} --if-not-exists`)).toMatchObject({ exitCode: 0 })
})

it('ensureTopic rejects an existing topic that lacks a required config', async () => {
  const cluster = await api.kafka()
  const required = { 'retention.ms': '-1' }
  for (const _ of ['creates', 'accepts']) await ensureTopic(cluster, { name: 'kept' }, required)
  await cli('topic create plain')
  await expect(ensureTopic(cluster, { name: 'plain' }, required)).rejects.toThrow(
    'millrace config set topic plain retention.ms=-1',
  )
})

it('produce rejects a file for more partitions than the topic has before it writes a record', async () => {
  await cli('topic create narrow')
  const file = join(testDirectory(), 'export.jsonl')
  await writeFile(file, [0, 2].map((partition) => JSON.stringify({ partition, value: 'v' })).join('\n'))
  const { exitCode, notes } = await cli(`produce narrow --from-json --file ${file}`)
  expect([exitCode, notes.at(-1)]).toEqual([1, expect.stringContaining('input line 2 is for partition 2')])
  expect((await cli(`produce narrow --from-json --file ${file} --partition 0`)).notes).toContain(
    '  partition 0: 2 (offsets 0 to 1)',
  )
})
