import { expect, it } from 'vitest'
import { append, openDirectory, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { applyRepair } from './log-repair.ts'

it('includes the max timestamp of a closed segment in its rebuilt time index', async () => {
  const config = { segmentBytesMax: 17_000 }
  const { fileSystem, directory, log } = await openTestLog({ config })
  for (let index = 0; index < 20; index++) append(log, { timestamp: 1_000_000 + index, valueBytes: 2000 })
  await directory.close()
  const path = `/data/t-0/${'0'.repeat(20)}`
  const timeIndex = fileSystem.peek(`${path}.timeindex`)
  const position = fileSystem.peek(`${path}.log`).length
  await applyRepair(fileSystem, { action: 'rebuild-indexes', path: `${path}.log`, position })
  expect(fileSystem.peek(`${path}.timeindex`)).toEqual(timeIndex)
  const restarted = (await openDirectory(fileSystem, { config })).get('t', 0)!
  for (let offset = 0; offset < 20; offset++)
    expect(await restarted.offsetForTimestamp(1_000_000 + offset, restarted.endOffset)).toMatchObject({
      offset,
    })
})
