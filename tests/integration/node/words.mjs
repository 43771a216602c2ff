// A stand-in for an embedding model: a text's vector counts a few words.
import { Embeddings } from "@langchain/core/embeddings";

const WORDS = ["cat", "dog", "fish", "bird"];

export class WordCounts extends Embeddings {
  dimensions = WORDS.length;

  constructor() {
    super({});
  }

  async embedQuery(text) {
    return WORDS.map((word) => text.split(word).length - 1);
  }

  embedDocuments(texts) {
    return Promise.all(texts.map((text) => this.embedQuery(text)));
  }
}
