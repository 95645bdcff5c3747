import { unpack } from 'msgpackr'
import { expect, it, onTestFinished } from 'vitest'
import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import { checkFeatureLevel } from '../../../src/storage/directory/directory-format.ts'
import { readReleaseFile } from '../releases.ts'
import { type DataSet, diskWith } from './data-set.ts'
import { Site, Workspace } from './site.ts'

it('lists an upgrade in the cluster health, and finalizes it only on request', async () => {
  const { wallMs, copies }: DataSet = unpack(readReleaseFile('0-1-0', 'data-set.msgpack.br'))
  const space = new Workspace(wallMs)
  onTestFinished(() => space.close())
  const disk = diskWith(copies.checkpointed.files)
  const site = await Site.start(space, disk, {
    ...copies.checkpointed.settings,
    'features.auto.activation': 'true',
    'features.auto.activation.delay.ms': '1000',
  })
  onTestFinished(() => site.stop())
  const pending = async () => {
    const { findings } = await site.http<{ findings: { kind: string }[] }>('GET cluster/health')
    return findings.filter(({ kind }) => kind === 'feature-pending')
  }
  await space.pass(30_000)
  expect(await pending()).toMatchObject([
    { next_step: expect.stringContaining('cluster features --upgrade') },
  ])
  expect(await checkFeatureLevel(disk, '/data')).toBe(1)

  await site.cli('cluster features --upgrade')
  expect(await pending()).toEqual([])
  expect(await checkFeatureLevel(disk, '/data')).toBe(RELEASE_LEVEL_MAX)
})
