/** A figure that is only printed. Those with the same label are printed together. */
export interface Gauge {
  readonly label: string;
  readonly read: () => Promise<number> | number;
}
