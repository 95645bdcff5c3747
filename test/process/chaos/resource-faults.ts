import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { sleep } from '../../support/runtime/wait.ts'
import type { BasicFaultContext, FaultFactory } from './fault-types.ts'

const STORM_KILLS = 3
const STORM_MS_MAX = 1_000
const RUN_MS = 10
const PAUSE_MS = 90
const FILES_LEFT = 3
const SLOW_BITS_PER_SECOND = 20_000_000

/** Kills and restarts a broker several times in quick succession. */
export const crashLoop: FaultFactory = ({ cluster, random }, victim) => ({
  name: `kill -9 of ${victim}, repeatedly`,
  victims: [victim],
  begin: async () => {
    for (let kill = 0; kill < STORM_KILLS; kill++) {
      await cluster.kill(victim)
      await cluster.start(victim)
      await sleep(random() * STORM_MS_MAX)
    }
  },
  end: async () => {},
})

/** Limits a broker to 10% of its CPU time, as on an overloaded host. */
export const starveCpu: FaultFactory = ({ cluster }, victim) => {
  let isStopped = false
  let throttling = Promise.resolve()
  const throttle = async (): Promise<void> => {
    while (!isStopped) {
      cluster.pause(victim)
      await sleep(PAUSE_MS)
      cluster.resume(victim)
      await sleep(RUN_MS)
    }
  }
  return {
    name: `${victim} is limited to 10% CPU`,
    victims: [victim],
    begin: async () => {
      throttling = throttle()
    },
    end: async () => {
      isStopped = true
      await throttling
    },
  }
}

/** Lowers a broker's file descriptor limit to just above its current usage. */
export const exhaustDescriptors: FaultFactory = ({ cluster }, victim) => {
  let originalFilesMax = ''
  const setLimit = (files: string): void => {
    const { status, stderr } = spawnSync(
      'prlimit',
      ['--pid', `${cluster.pidOf(victim)}`, `--nofile=${files}:`],
      { encoding: 'utf8' },
    )
    if (status !== 0) throw new Error(`prlimit: ${stderr}`)
  }
  return {
    name: `${victim} may open no more files`,
    victims: [],
    begin: async () => {
      const process = `/proc/${cluster.pidOf(victim)}`
      originalFilesMax = /^Max open files +(\d+)/m.exec(readFileSync(`${process}/limits`, 'utf8'))![1]!
      setLimit(`${readdirSync(`${process}/fd`).length + FILES_LEFT}`)
    },
    end: async () => setLimit(originalFilesMax),
  }
}

/** Limits a broker's bandwidth to enough for heartbeats and a few records. */
export const slowLink: FaultFactory = ({ network }, victim) => ({
  name: `a slow link to ${victim}`,
  victims: [],
  begin: async () => network.throttle(victim, SLOW_BITS_PER_SECOND),
  end: async () => network.throttle(victim, null),
})

/** Repeatedly resets all TCP connections of a broker, including client connections. */
export const resetConnections: FaultFactory<BasicFaultContext> = ({ network }, victim) => ({
  name: `all connections of ${victim} are reset`,
  victims: [],
  begin: async () => {
    for (let reset = 0; reset < STORM_KILLS; reset++) {
      network.reset(victim)
      await sleep(PAUSE_MS)
    }
  },
  end: async () => {},
})
