import { describe, expect, it } from 'vitest'
import { supportNextLevel, THIS_RELEASE_RANGES } from '../../../test/support/fakes/next-release.ts'
import {
  directoryOf,
  MetadataCluster,
} from '../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { RELEASE_LEVEL_MAX } from '../../base/format-version.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { releaseLevelOf, SUPPORTED_FEATURE_RANGES } from './features.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import { ReleaseTooOldError } from './metadata-record-error.ts'

const LEVEL = RELEASE_LEVEL_MAX
const NEXT = LEVEL + 1

/** Creates a controller that supports the next level, and three brokers that do not yet. */
function clusterBeforeUpgrade(): MetadataCluster {
  supportNextLevel()
  const cluster = new MetadataCluster()
  for (const id of [1, 2, 3]) cluster.register(id, { features: THIS_RELEASE_RANGES })
  return cluster
}

const finalize = (cluster: MetadataCluster, level: number, name = 'millrace.version', validateOnly = false) =>
  cluster.submit({ kind: 'finalize-features', levels: [[name, level]], validateOnly })

describe('a feature level', () => {
  it('is finalized from the start in a new cluster', () => {
    const cluster = MetadataCluster.of([null])
    expect(cluster.events.map(({ kind }) => kind)).toEqual(['features-finalized', 'broker-registered'])
    expect(releaseLevelOf(cluster.state)).toBe(LEVEL)
  })

  it('can be finalized only when all brokers support it, including fenced ones', () => {
    const cluster = clusterBeforeUpgrade()
    expect(releaseLevelOf(cluster.state)).toBe(LEVEL)
    for (const id of [1, 2]) cluster.register(id)
    cluster.fence(3)
    expect(finalize(cluster, NEXT)).toMatchObject({
      errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
      message: expect.stringMatching(
        `broker 3 last ran a release that supports this feature only up to level ${LEVEL}`,
      ),
    })
    cluster.register(3)
    expect(finalize(cluster, NEXT, 'millrace.version', true).errorCode).toBe(0)
    expect(releaseLevelOf(cluster.state)).toBe(LEVEL)
    expect(finalize(cluster, NEXT).errorCode).toBe(0)
    expect(releaseLevelOf(cluster.state)).toBe(NEXT)
    expect(cluster.events.at(-1)).toMatchObject({ kind: 'features-finalized', epoch: 2 })
  })

  it('allows a rollback to an older release only until it is finalized', () => {
    const cluster = clusterBeforeUpgrade()
    for (const id of [1, 2, 3]) cluster.register(id)
    const older = { incarnation: directoryOf('old again'), features: THIS_RELEASE_RANGES }
    expect(cluster.register(3, older).errorCode).toBe(0)
    expect(finalize(cluster, NEXT).errorCode).toBe(ERROR_CODES.INVALID_UPDATE_VERSION)
    cluster.register(3)
    expect(finalize(cluster, NEXT).errorCode).toBe(0)
    expect(cluster.register(3, older)).toMatchObject({
      errorCode: ERROR_CODES.UNSUPPORTED_VERSION,
      message: expect.stringMatching(
        `millrace.version at level ${NEXT}, but this release supports only levels 1 to ${LEVEL}: run`,
      ),
    })
    expect(finalize(cluster, LEVEL)).toMatchObject({
      errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
      message: expect.stringMatching(`finalized at level ${NEXT} and cannot be downgraded`),
    })
  })

  it("is restored from a broker's data directory, if the metadata log has lost the finalization", () => {
    const cluster = clusterBeforeUpgrade()
    cluster.register(1, { storedLevel: LEVEL })
    expect(releaseLevelOf(cluster.state)).toBe(LEVEL)
    expect(cluster.register(2, { storedLevel: NEXT + 1 })).toMatchObject({
      errorCode: ERROR_CODES.INVALID_REGISTRATION,
      message: expect.stringMatching(`at feature level ${NEXT + 1}, .*upgrade the other brokers first`),
    })
    cluster.register(2, { storedLevel: NEXT })
    expect(cluster.events.slice(-2)).toMatchObject([
      { kind: 'features-finalized', epoch: 2 },
      { kind: 'broker-registered' },
    ])
    cluster.register(1, { storedLevel: LEVEL })
    expect(releaseLevelOf(cluster.state)).toBe(NEXT)
  })

  it("starts at the data directory's level, if the whole metadata log was lost", () => {
    supportNextLevel()
    const cluster = new MetadataCluster()
    cluster.register(1, { storedLevel: NEXT })
    expect(releaseLevelOf(cluster.state)).toBe(NEXT)
  })

  it('is rejected if it is unsupported or a downgrade', () => {
    const cluster = MetadataCluster.of([null])
    for (const [level, name] of [
      [99, 'millrace.version'],
      [1, 'bogus'],
      [0, 'share.version'],
      [2, 'group.version'],
    ] as const)
      expect(finalize(cluster, level, name).errorCode).toBe(ERROR_CODES.INVALID_UPDATE_VERSION)
    const { length } = cluster.events
    expect(finalize(cluster, LEVEL).errorCode).toBe(0)
    expect(cluster.events).toHaveLength(length)
  })

  it('is the first event of a metadata checkpoint', () => {
    const cluster = MetadataCluster.of([null, null])
    expect(cluster.machine.checkpoint().next().value).toMatchObject({ kind: 'features-finalized' })
  })

  it('fails metadata decoding with ReleaseTooOldError if this release does not support it', () => {
    const { value } = metadataEventCodec.encode({
      kind: 'features-finalized',
      epoch: 9,
      levels: [['millrace.version', 9]],
    })
    const read = () => metadataEventCodec.decode(null, value)
    expect(read).toThrow(ReleaseTooOldError)
    expect(read).toThrow(
      `finalized millrace.version at level 9, but this release supports only levels 1 to ${LEVEL}: run the release`,
    )
  })
})

it('registers a broker with a new epoch when it supports other feature levels', () => {
  const cluster = clusterBeforeUpgrade()
  const incarnation = directoryOf('run')
  const { epoch } = cluster.register(1, { incarnation, features: THIS_RELEASE_RANGES })
  expect(cluster.register(1, { incarnation, features: THIS_RELEASE_RANGES }).epoch).toBe(epoch)
  expect(cluster.register(1, { incarnation }).epoch).toBe(epoch + 1)
  expect(cluster.state.brokers.get(1)!.features).toEqual(SUPPORTED_FEATURE_RANGES)
})
