export { EngineMetrics } from './engine-metrics';
export type { EngineGauges, EngineObserver } from './engine-metrics';
export { ServerMetrics } from './server-metrics';
