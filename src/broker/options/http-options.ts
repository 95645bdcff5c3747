import { int, list, string } from '../../base/options.ts'
import { hostAndPortFault, NO_LISTENER } from './host-and-port.ts'

/** Options of the HTTP listener, and of what is shown there. */
export const httpOptions = {
  'http.listener': string(
    null,
    'HOST:PORT of the HTTP listener, which serves the API, health checks, metrics, and CPU and heap profiles. Port 0 picks a free port, :PORT binds all interfaces, and none disables the listener. `millrace start` defaults to 127.0.0.1:9644.',
    { own: true, check: (text) => (text === NO_LISTENER ? null : hostAndPortFault(text)) },
  ),
  'http.max.connections': int(
    '256',
    'Maximum number of HTTP connections. At the limit, the broker closes the longest-idle connection, or the new one if none is idle.',
    {
      min: 1,
      own: true,
    },
  ),
  'http.request.max.bytes': int('1048576', 'Maximum size of an HTTP request body, in bytes.', {
    min: 0,
    own: true,
  }),
  'http.header.timeout.ms': int(
    '10000',
    'Timeout for receiving the headers of an HTTP request, in milliseconds. The whole request must arrive within twice this time.',
    { min: 100, own: true },
  ),
  'http.allowed.hosts': list(
    null,
    "Host names that clients may use to reach an HTTP listener that has neither TLS nor authentication (DNS rebinding protection). IP addresses, localhost and the host names of this broker's listeners and advertised listeners are always allowed. *.example.com matches subdomains, and * disables the check.",
    { own: true },
  ),
  'metrics.topics.max': int(
    '100',
    'Maximum number of topics with per-topic metrics. Further topics are aggregated under the label __other.',
    { min: 0, own: true },
  ),
  'metrics.partitions.max': int(
    '1000',
    'Maximum number of partitions with per-partition metrics, and of group-partition pairs with a lag metric.',
    { min: 0, own: true },
  ),
  'metrics.groups.max': int('100', 'Maximum number of consumer groups with per-group metrics.', {
    min: 0,
    own: true,
  }),
}
