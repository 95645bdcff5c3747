import { unpack } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { FORMAT_12, readReleaseFile, recordedVersions } from '../releases.ts'
import { differencesIn } from './check-data-set.ts'
import { COPIES, type DataSet } from './data-set.ts'
import { missingSamples, NOT_YET_RECORDED } from './stored-kinds.ts'

const dataSetOf = (version: string): DataSet => unpack(readReleaseFile(version, 'data-set.msgpack.br'))

describe.each([FORMAT_12, ...recordedVersions()])('the data of release %s', (version) => {
  it.each(COPIES)('has all its content in the copy "%s"', async (copy) => {
    expect(await differencesIn(dataSetOf(version), copy)).toEqual([])
  })
})

it('the newest data set has a sample of each kind of stored record', async () => {
  expect(await missingSamples(dataSetOf(recordedVersions().at(-1)!))).toEqual(
    NOT_YET_RECORDED.map((kind) => `${kind} has no sample`),
  )
})
