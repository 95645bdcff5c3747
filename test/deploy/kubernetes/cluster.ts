import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { chmodSync, mkdirSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../../src/base/version.ts'
import { createNetwork } from '../../process/chaos/linux-namespaces.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { prepareApiServer, SERVICE_RANGE } from './control-plane.ts'
import { create, eventually, type Pod, shell } from './kubectl.ts'

const NODE_COUNT = 4
/** Released volumes are not reused, so each node needs one for each release and each replaced disk. */
const VOLUMES_PER_NODE = 6
/** Kubernetes 1.35 and later copy the node's zone label to the pod by default. */
const ZONE_LABELS = '--feature-gates=PodTopologyLabelsAdmission=true'

/** The image repository in the examples of the guide. */
export const REPOSITORY = 'registry.example/millrace'

const podRangeOf = (node: number): string => `10.88.${node}.0/24`
const socketOf = (node: string): string => `/run/${node}/containerd.sock`

/**
 * A Kubernetes cluster whose nodes are network and mount namespaces. The control plane and CoreDNS run on their
 * router, like the test itself. The program must run in `sandbox.sh`, in the directory that has the images.
 */
export class Cluster {
  readonly #network = createNetwork(NODE_COUNT)
  readonly #daemons = new Map<string, ChildProcess>()

  async start(): Promise<void> {
    const host = this.#network.clientHost
    // These sysctls belong to the network namespace. The kubelet and kube-proxy would also set machine-wide ones.
    for (let node = 1; node <= NODE_COUNT; node++)
      await shell(`${this.#network.commandPrefix(node).join(' ')} sysctl net.ipv4.ip_forward=1
        ip route add ${podRangeOf(node)} via ${this.#network.hostOf(node)}`)
    writeFileSync('resolv.conf', `nameserver ${host}\n`)
    await shell(`mount --bind -o ro /proc/sys /proc/sys
      ip route add ${SERVICE_RANGE} via ${this.#network.hostOf(1)}
      mkdir etc etc-work
      mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=etc-work overlay /etc
      cp --remove-destination resolv.conf /etc`)
    const addresses = { api: `${host}:6443`, etcd: '127.0.0.1:2379', etcdPeers: '127.0.0.1:2380' }
    const [etcd, apiServer] = prepareApiServer('.', addresses)
    process.env['KUBECONFIG'] = join(process.cwd(), 'kubeconfig')
    this.#run('etcd', etcd)
    this.#run('kube-apiserver', `${apiServer} ${ZONE_LABELS} --kubelet-preferred-address-types=InternalIP`)
    await eventually('the API server', () => shell('kubectl get --raw /readyz').catch(String), 'ok')
    const common = '--kubeconfig=kubeconfig --leader-elect=false --secure-port=0'
    this.#run('kube-scheduler', `kube-scheduler ${common}`)
    this.#run('kube-controller-manager', `kube-controller-manager ${common} --flex-volume-plugin-dir=plugins`)
    // Clusters commonly cache names for 30 s, so a restarted pod's name resolves to its old address for that long.
    const plugins = ['kubernetes cluster.local {', 'kubeconfig kubeconfig test', 'ttl 30', '}', 'cache 30']
    writeFileSync('Corefile', ['cluster.local {', `bind ${host}`, ...plugins, '}'].join('\n'))
    this.#run('coredns', 'coredns')
    await create({
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    })
    await shell('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted')
  }

  /** Starts the node `node-N`, with N from 1 to 4. The first three are in different zones. */
  async addNode(node: number): Promise<void> {
    const name = `node-${node}`
    const directory = join(process.cwd(), name)
    const address = this.#network.hostOf(node)
    mkdirSync(join(directory, 'cni'), { recursive: true })
    for (const [file, text] of Object.entries(nodeFiles(node, directory, this.#network.clientHost)))
      writeFileSync(join(directory, file), text)
    const script = join(packageRoot, 'test/deploy/kubernetes/node.sh')
    const prefix = this.#network.commandPrefix(node).join(' ')
    const { pid } = this.#run(`${name}-containerd`, `${prefix} unshare --uts ${script} ${name}`, directory)
    const ctr = `ctr --address ${socketOf(name)} --namespace k8s.io`
    await shell(`${ctr} --connect-timeout 1m images import images/pause.tar
      ${ctr} images import images/millrace.tar
      ${ctr} images tag docker.io/library/millrace:${VERSION} ${REPOSITORY}:${VERSION} ${REPOSITORY}:next`)
    const enter = `nsenter --target ${pid} --mount --net --uts --wd`
    const kubeconfig = `--kubeconfig=${process.env['KUBECONFIG']}`
    this.#run(
      `${name}-kubelet`,
      `${enter} kubelet ${kubeconfig} --config=kubelet.json --node-ip=${address}
       --node-labels=topology.kubernetes.io/zone=zone-${(node - 1) % 3}`,
    )
    // With the zeros, kube-proxy keeps the machine's settings.
    this.#run(
      `${name}-kube-proxy`,
      `${enter} kube-proxy ${kubeconfig} --cluster-cidr=10.88.0.0/16 --iptables-localhost-nodeports=false
       --oom-score-adj=0 --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0
       --conntrack-tcp-timeout-close-wait=0`,
    )
    await create(...Array.from({ length: VOLUMES_PER_NODE }, (_, index) => localVolume(name, index)))
    await shell(`kubectl wait --for=create --timeout=3m node/${name}
      kubectl wait --for=condition=ready --timeout=3m node/${name}`)
  }

  /** Creates a PersistentVolumeClaim that the pods of all nodes can share. */
  async addSharedVolume(name: string): Promise<void> {
    const path = join(process.cwd(), name)
    mkdirSync(path)
    chmodSync(path, 0o777)
    const size = { storage: '1Gi' }
    const common = { accessModes: ['ReadWriteMany'], storageClassName: '' }
    const object = (kind: string, spec: object) => ({ apiVersion: 'v1', kind, metadata: { name }, spec })
    await create(
      object('PersistentVolume', { ...common, capacity: size, hostPath: { path } }),
      object('PersistentVolumeClaim', { ...common, resources: { requests: size }, volumeName: name }),
    )
  }

  /** Runs `work` while the kubelets of these pods are paused, so that they restart no container. */
  async withoutRestarts(pods: readonly Pod[], work: () => Promise<void>): Promise<void> {
    const kubelets = pods.map(({ spec }) => this.#daemons.get(`${spec.nodeName}-kubelet`)!)
    for (const kubelet of kubelets) kubelet.kill('SIGSTOP')
    await work()
    for (const kubelet of kubelets) kubelet.kill('SIGCONT')
  }

  /** Sends a signal to the main process of a pod. */
  async signal({ spec, status }: Pod, signal: NodeJS.Signals): Promise<void> {
    const { containerID } = status.containerStatuses[0]!
    const id = containerID.replace('containerd://', '')
    await shell(
      `ctr --address ${socketOf(spec.nodeName)} --namespace k8s.io tasks kill --signal ${signal} ${id}`,
    )
  }

  /** Starts a daemon that logs to NAME.log, and that must run until the sandbox ends. */
  #run(name: string, commandLine: string, cwd = '.'): ChildProcess {
    const [program, ...args] = commandLine.split(/\s+/)
    const log = openSync(`${name}.log`, 'w')
    const daemon = spawn(program!, args, { cwd, stdio: ['ignore', log, log] })
    daemon.on('exit', async () => assert.fail(`${name} exited:\n${await shell(`tail ${name}.log`)}`))
    this.#daemons.set(name, daemon)
    return daemon
  }
}

function localVolume(node: string, index: number): object {
  const name = `${node}-disk-${index}`
  mkdirSync(name)
  const onNode = { key: 'kubernetes.io/hostname', operator: 'In', values: [node] }
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      storageClassName: 'local',
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '100Gi' },
      local: { path: join(process.cwd(), name) },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
    },
  }
}

function nodeFiles(node: number, directory: string, nameServer: string): Record<string, string> {
  const name = `node-${node}`
  const ipam = { type: 'host-local', subnet: podRangeOf(node), routes: [{ dst: '0.0.0.0/0' }] }
  return {
    'cni/pods.conflist': JSON.stringify({
      cniVersion: '1.0.0',
      name: 'pods',
      plugins: [{ type: 'ptp', ipam }],
    }),
    'containerd.toml': `version = 2
      state = "/run/${name}"
      disabled_plugins = ["io.containerd.internal.v1.opt"]
      grpc.address = "${socketOf(name)}"
      [plugins."io.containerd.grpc.v1.cri"]
      sandbox_image = "localhost/pause:latest"
      # Lowering an OOM score needs CAP_SYS_RESOURCE, and an AppArmor profile would be machine-wide.
      restrict_oom_score_adj = true
      disable_apparmor = true
      # containerd 2 would set sysctls in each pod.
      enable_unprivileged_ports = false
      enable_unprivileged_icmp = false
      cni = { bin_dir = "/usr/lib/cni", conf_dir = "${directory}/cni" }`,
    'kubelet.json': JSON.stringify({
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      containerRuntimeEndpoint: `unix://${socketOf(name)}`,
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: 'AlwaysAllow' },
      clusterDNS: [nameServer],
      clusterDomain: 'cluster.local',
      cgroupRoot: `/${name}`,
      volumePluginDir: '/var/lib/volume-plugins',
      // With this gate, the kubelet starts although it cannot set sysctls.
      featureGates: { KubeletInUserNamespace: true },
      oomScoreAdj: 0,
      failSwapOn: false,
      failCgroupV1: false,
      // The machine's other users must not cause an eviction, or the deletion of an image that cannot be pulled.
      evictionHard: { 'memory.available': '1Mi' },
      imageGCHighThresholdPercent: 100,
    }),
  }
}
