import { afterAll, beforeAll, expect, it } from 'vitest'
import { CountingServer, EgressFixture } from '../../test/support/fixtures/egress-fixture.ts'

/**
 * An egress allowlist of networks that exclude loopback. If the SSRF check failed to recognize a loopback
 * URL, the request would reach the test's local server.
 */
const ALL_BUT_LOOPBACK = [
  ...['0.0.0.0/2', '64.0.0.0/3', '96.0.0.0/4', '112.0.0.0/5', '120.0.0.0/6', '124.0.0.0/7', '126.0.0.0/8'],
  ...[
    '128.0.0.0/1',
    '::/128',
    '::2/127',
    '::4/126',
    '::7f00:0/104',
    '64:ff9b::/96',
    '1000::/4',
    '2000::/3',
    '8000::/1',
  ],
]

const DNS_RECORDS = {
  localhost: ['127.0.0.1', '::1'],
  'localhost.': ['127.0.0.1'],
  'one.example': ['127.0.0.1'],
  'one.example.': ['127.0.0.1'],
  'six.example': ['::1'],
  'mapped.example': ['::ffff:127.0.0.1'],
  'any.example': ['0.0.0.0'],
  'any6.example': ['::'],
  'zone.example': ['fe80::1%lo'],
  'first.example': ['127.0.0.1', '93.184.216.34'],
  'last.example': ['93.184.216.34', '127.0.0.1'],
  'mix.example': ['2606:2800:220:1::1', '93.184.216.34', '::1'],
  'cloud.example': ['93.184.216.34', '169.254.169.254'],
  'xn--bcher-kva.example': ['127.0.0.1'],
  'nonsense.example': ['127.1'],
  // Not a valid host name, but it parses as an IP address once the last dot is stripped.
  '127.0.0.1..': ['93.184.216.34'],
}

const NUMBER_FORMATS = [String, (n: number) => `0x${n.toString(16)}`, (n: number) => `0${n.toString(8)}`]

/**
 * Returns every notation of an IPv4 address that browsers accept: one to four decimal, hexadecimal or octal
 * numbers.
 */
function ipv4Notations(first: number, second: number, third: number, fourth: number): string[] {
  const joined = [
    [first, second, third, fourth],
    [first, second, third * 256 + fourth],
    [first, (second * 256 + third) * 256 + fourth],
    [((first * 256 + second) * 256 + third) * 256 + fourth],
  ]
  return joined.flatMap((numbers) =>
    numbers.reduce<string[]>(
      (heads, number) =>
        heads.flatMap((head) =>
          NUMBER_FORMATS.map((format) => `${head}${head === '' ? '' : '.'}${format(number)}`),
        ),
      [''],
    ),
  )
}

/** Hosts that resolve to loopback or to an always-blocked address. */
const HOSTS = [
  ...ipv4Notations(127, 0, 0, 1),
  ...ipv4Notations(127, 1, 2, 3),
  ...[
    '127.0.0.1.',
    '127.255.255.254',
    '0.0.0.0',
    '0',
    '１２７.０.０.１',
    '127。0。0。1',
    '①②⑦.⓪.⓪.①',
    '%31%32%37.0.0.1',
    '127.0.0.%31',
  ],
  ...[
    '[::1]',
    '[0:0:0:0:0:0:0:1]',
    '[0000::0001]',
    '[::0.0.0.1]',
    '[::]',
    '[::ffff:127.0.0.1]',
    '[::ffff:7f00:1]',
  ],
  ...[
    '[0:0:0:0:0:ffff:127.1.2.3]',
    '[::127.0.0.1]',
    '[64:ff9b::127.0.0.1]',
    '[64:ff9b:1::7f00:1]',
    '[2002:7f00:1::]',
  ],
  ...[
    '[2001:0:7f00:1::]',
    '[64:ff9b::169.254.169.254]',
    '[fe80::1]',
    '[ff02::1]',
    '[fd00:ec2::254]',
    '[fd20:ce::254]',
  ],
  ...[
    '169.254.169.254',
    '0xa9fea9fe',
    '169.254.170.2',
    '100.100.100.200',
    '168.63.129.16',
    '[::ffff:169.254.169.254]',
  ],
  ...[
    '224.0.0.1',
    '255.255.255.255',
    'LOCALHOST',
    'ｌｏｃａｌｈｏｓｔ',
    'loc\talhost',
    'bücher.example',
    'ONE.example',
  ],
  ...Object.keys(DNS_RECORDS),
]

/**
 * Returns URLs that hide a local target from parsers that deviate from the WHATWG URL standard, and URLs with
 * unsupported schemes.
 */
function obfuscatedUrls(port: number): string[] {
  const target = `127.0.0.1:${port}`
  return [
    ...[
      `http://public.example@${target}/`,
      `http://user:password@${target}/`,
      `http://public.example:443@${target}/`,
    ],
    ...[
      `http://public.example%2F@${target}/`,
      `http://${target}\\@public.example/`,
      `http://${target}#@public.example/`,
    ],
    ...[
      `http://${target}?@public.example/`,
      `http:\\\\${target}\\`,
      `http:${target}`,
      `http:/${target}`,
      `http:////${target}`,
    ],
    ...[
      ` http://${target}/ `,
      `ht\ntp://${target}/`,
      `HTTP://${target}/`,
      `https://${target}/`,
      `//${target}/`,
      target,
    ],
    ...[
      `ftp://${target}/`,
      `ws://${target}/`,
      `gopher://${target}/_POST`,
      `file://${target}/etc/passwd`,
      'file:///etc/passwd',
    ],
    ...[
      `blob:http://${target}/`,
      `unix:/run/docker.sock`,
      'data:,hello',
      'javascript:1',
      'about:blank',
      '',
      'http://',
      'https://[::1',
    ],
  ]
}

let sentinel: CountingServer
let urls: string[]

beforeAll(async () => {
  sentinel = await CountingServer.open()
  urls = [...HOSTS.map((host) => `http://${host}:${sentinel.port}/`), ...obfuscatedUrls(sentinel.port)]
})
afterAll(() => sentinel.close())

it('blocks every notation of an internal URL (SSRF protection)', async () => {
  expect(new Set(urls).size).toBeGreaterThan(300)
  for (const allowed of [[], ALL_BUT_LOOPBACK]) {
    const fixture = new EgressFixture(allowed, DNS_RECORDS)
    for (const url of urls) {
      expect(await fixture.outcome(url), url).toBe('blocked')
      expect(await fixture.sender.validateUrl(url), url).not.toBeNull()
    }
    await fixture.sender.close()
  }
  expect(sentinel.connects).toBe(0)
})

it('connects to the same URLs if their network is allowed', async () => {
  const fixture = new EgressFixture(['127.0.0.0/8'], DNS_RECORDS)
  const reached = []
  for (const url of urls) if ((await fixture.outcome(url)) === 200) reached.push(url)
  await fixture.sender.close()
  // The HTTPS URL connects too, but gets no response.
  expect(sentinel.connects).toBeGreaterThan(reached.length)
  expect(reached.length).toBeGreaterThan(240)
  expect(reached).toContain(`http://[::ffff:7f00:1]:${sentinel.port}/`)
})
