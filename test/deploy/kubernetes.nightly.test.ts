import { basename, join } from 'node:path'
import { expect, it } from 'vitest'
import { VERSION } from '../../src/base/version.ts'
import { run, runUnchecked } from '../support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { lacksTools } from './manifests.ts'

const BUILD_MS = 600_000
const SCENARIO_MS = 3_000_000
const TOOLS =
  `helm kubectl kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy etcd coredns
  containerd ctr runc /usr/lib/cni/ptp iptables ip buildah curl prometheus`.split(/\s+/)

const script = (name: string): string => join(packageRoot, 'test/deploy/kubernetes', name)

/** Lists what Kubernetes would change on the machine. Other tests may have cgroups too, so it lists only the sandbox's. */
async function machineState(directory: string): Promise<string[]> {
  const commands = `find /proc/sys -type f -perm -u+rw ! -name ns_last_pid -exec grep -s '' {} +
    cat /proc/self/mounts
    ip -oneline link
    ip route
    find /sys/fs/cgroup -name '*${basename(directory)}'
    ls -d /run/containerd /var/lib/kubelet /var/lib/cni /var/lib/containers /var/log/pods /etc/cni`
  return (await runUnchecked('sh', ['-c', commands])).stdout.split('\n')
}

it.skipIf(process.getuid?.() !== 0 || lacksTools(...TOOLS))(
  'the chart loses no acknowledged record on a real Kubernetes, which leaves the machine unchanged',
  async () => {
    const directory = testDirectory()
    const before = await machineState(directory)
    const build = ['--mount', script('build-images.sh'), directory, VERSION]
    await run('unshare', build, { directory: packageRoot, timeoutMs: BUILD_MS })
    const scenario = [process.execPath, builtFile('test/deploy/kubernetes/scenario-main.js')]
    // The sandbox also cleans up if this process is killed.
    const { code, stderr } = await runUnchecked(
      'setpriv',
      ['--pdeathsig', 'TERM', script('sandbox.sh'), directory, ...scenario],
      { timeoutMs: SCENARIO_MS, graceMs: 90_000, onLine: console.log },
    )
    expect.soft(code, stderr).toBe(0)
    expect(await machineState(directory)).toEqual(before)
  },
  BUILD_MS + SCENARIO_MS + 60_000,
)
