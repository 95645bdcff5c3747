import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'

const CGROUPS = '/sys/fs/cgroup'

/** The disk that holds a directory, on Linux. */
export class BlockDevice {
  readonly #sysPath: string

  constructor(directory: string) {
    const { dev } = statSync(directory)
    const path = realpathSync(
      `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`,
    )
    this.#sysPath = existsSync(`${path}/partition`) ? dirname(path) : path
  }

  /** The write requests of the whole machine so far, including cache flushes. */
  get writeCount(): number {
    return Number(readFileSync(`${this.#sysPath}/stat`, 'utf8').trim().split(/\s+/)[4])
  }

  /** Runs `work` while a cgroup limits the write requests per second of a process. Needs root. */
  async withIopsLimit<Result>(pid: number, iops: number, work: () => Promise<Result>): Promise<Result> {
    const device = readFileSync(`${this.#sysPath}/dev`, 'utf8').trim()
    const [root, file, limit] = existsSync(`${CGROUPS}/blkio`)
      ? [`${CGROUPS}/blkio`, 'blkio.throttle.write_iops_device', iops]
      : [CGROUPS, 'io.max', `wiops=${iops}`]
    const group = `${root}/millrace-bench-${pid}`
    mkdirSync(group)
    try {
      writeFileSync(`${group}/${file}`, `${device} ${limit}`)
      writeFileSync(`${group}/cgroup.procs`, `${pid}`)
      return await work()
    } finally {
      writeFileSync(`${root}/cgroup.procs`, `${pid}`)
      rmdirSync(group)
    }
  }
}
