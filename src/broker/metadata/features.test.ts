import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { directoryOf, MetadataCluster } from '../../../test/support/metadata-cluster.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { isAtLevel, OWN_RANGES } from './features.ts'
import { metadataEventCodec } from './metadata-event.ts'
import { ReleaseTooOldError } from './release-too-old-error.ts'

/** A cluster of three brokers as a release without levels has left it. */
function clusterOfBefore(): MetadataCluster {
  const cluster = new MetadataCluster()
  for (const id of [1, 2, 3]) {
    const directoryId = directoryOf(`disk ${id}`)
    const addresses = { rack: null, endpoints: [], peerAddress: null }
    const identity = { id, incarnation: directoryOf('old run'), epoch: id, directoryId }
    const broker = {
      ...identity,
      ...addresses,
      firstDirectoryId: directoryId,
      isFenced: false,
      features: [],
    }
    cluster.machine.apply({ kind: 'broker-registered', broker })
  }
  return cluster
}

const finalise = (cluster: MetadataCluster, level: number, name = 'millrace.version', validateOnly = false) =>
  cluster.submit({ kind: 'finalise-features', levels: [[name, level]], validateOnly })

describe('a level', () => {
  it('is in force from the start where a cluster is new', () => {
    const cluster = MetadataCluster.of([null])
    expect(cluster.events.map(({ kind }) => kind)).toEqual(['features-finalised', 'broker-registered'])
    expect(isAtLevel(cluster.state, 1)).toBe(true)
  })

  it('is finalised when every broker has it, also one that is away, and no sooner', () => {
    const cluster = clusterOfBefore()
    expect(isAtLevel(cluster.state, 1)).toBe(false)
    for (const id of [1, 2]) cluster.register(id)
    cluster.fence(3)
    expect(finalise(cluster, 1)).toMatchObject({
      errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
      message: expect.stringMatching(
        /broker 3 last ran a release that supports this feature only up to level 0/,
      ),
    })
    cluster.register(3)
    expect(finalise(cluster, 1, 'millrace.version', true).errorCode).toBe(0)
    expect(isAtLevel(cluster.state, 1)).toBe(false)
    expect(finalise(cluster, 1).errorCode).toBe(0)
    expect(isAtLevel(cluster.state, 1)).toBe(true)
    expect(cluster.events.at(-1)).toMatchObject({ kind: 'features-finalised', epoch: 1 })
  })

  it('may be left again until it is finalised, and never afterwards', () => {
    const cluster = clusterOfBefore()
    for (const id of [1, 2, 3]) cluster.register(id)
    const older = { incarnation: directoryOf('old again'), features: undefined }
    expect(cluster.register(3, older).errorCode).toBe(0)
    expect(finalise(cluster, 1).errorCode).toBe(ERROR_CODES.INVALID_UPDATE_VERSION)
    cluster.register(3)
    expect(finalise(cluster, 1).errorCode).toBe(0)
    expect(cluster.register(3, older)).toMatchObject({
      errorCode: ERROR_CODES.UNSUPPORTED_VERSION,
      message: expect.stringMatching(
        /millrace.version at level 1, but this release supports only levels 0 to 0: run/,
      ),
    })
    expect(finalise(cluster, 0)).toMatchObject({
      errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
      message: expect.stringMatching(/finalized at level 1 and cannot be downgraded/),
    })
  })

  it('is refused where nobody has it', () => {
    const cluster = MetadataCluster.of([null])
    for (const [level, name] of [
      [99, 'millrace.version'],
      [1, 'bogus'],
    ] as const)
      expect(finalise(cluster, level, name).errorCode).toBe(ERROR_CODES.INVALID_UPDATE_VERSION)
    const { length } = cluster.events
    expect(finalise(cluster, 1).errorCode).toBe(0)
    expect(cluster.events).toHaveLength(length)
  })

  it('is said first when the metadata are said again', () => {
    const cluster = MetadataCluster.of([null, null])
    expect(cluster.machine.checkpoint().next().value).toMatchObject({ kind: 'features-finalised' })
    const before = clusterOfBefore()
    expect([...before.machine.checkpoint()].map(({ kind }) => kind)).not.toContain('features-finalised')
  })

  it('that a release does not have ends its reading of the metadata by name', () => {
    const value = new Packr({ useRecords: false }).pack([
      1,
      'features-finalised',
      9,
      [['millrace.version', 9]],
    ])
    const read = () => metadataEventCodec.decode(null, value)
    expect(read).toThrow(ReleaseTooOldError)
    expect(read).toThrow(
      /finalized millrace.version at level 9, but this release supports only levels 0 to 1: run the release/,
    )
  })
})

it('a broker that says its levels only now is registered anew', () => {
  const cluster = clusterOfBefore()
  const incarnation = directoryOf('run')
  const { epoch } = cluster.register(1, { incarnation, features: undefined })
  expect(cluster.register(1, { incarnation, features: undefined }).epoch).toBe(epoch)
  expect(cluster.register(1, { incarnation }).epoch).toBe(epoch + 1)
  expect(cluster.state.brokers.get(1)!.features).toEqual(OWN_RANGES)
})
