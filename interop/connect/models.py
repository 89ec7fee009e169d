"""llama.cpp's server with two small public models. The hub has them as safetensors, so this converts them to GGUF once."""

import json
from pathlib import Path
from typing import Any

import gguf
import numpy
import requests
import safetensors
from harness import CACHE, Server, free_port
from huggingface_hub import snapshot_download
from servers import conda

EMBEDDINGS, CHAT = "sentence-transformers/all-MiniLM-L6-v2", "HuggingFaceTB/SmolLM2-135M-Instruct"
KEY = "open-sesame"


class Llama(Server):
    """Serves one model with OpenAI's API at `url`, and demands `KEY`."""

    def __init__(self, model: str) -> None:
        port, file = free_port(), CACHE / f"{model.split('/')[1]}.gguf"
        if not file.exists():
            convert(Path(snapshot_download(model, allow_patterns=["model.safetensors", "config.json", "tokenizer*.json"])), file)
        self.url = f"http://127.0.0.1:{port}/v1"
        options = ["--host", "127.0.0.1", "--port", port, "--api-key", KEY, "--ctx-size", 2048, *(["--embeddings"] if model == EMBEDDINGS else [])]
        super().__init__("llama", [conda(CACHE / "llama", "llama.cpp=*=cpu*") / "llama-server", "--model", file, *options], port)

    def is_ready(self) -> bool:
        return super().is_ready() and requests.get(f"{self.url}/health", timeout=60).ok

    def ask(self, path: str, body: dict[str, Any]) -> Any:
        return requests.post(self.url + path, json=body, headers={"Authorization": f"Bearer {KEY}"}, timeout=300).json()


def convert(folder: Path, file: Path) -> None:
    config, tokenizer, extras = (json.loads((folder / f"{name}.json").read_text()) for name in ["config", "tokenizer", "tokenizer_config"])
    kind, heads, layers = config["model_type"], config["num_attention_heads"], config["num_hidden_layers"]
    out = gguf.GGUFWriter(file.with_suffix(".part"), kind)
    out.add_block_count(layers)
    out.add_head_count(heads)
    out.add_context_length(config["max_position_embeddings"])
    out.add_embedding_length(config["hidden_size"])
    out.add_feed_forward_length(config["intermediate_size"])
    words = sorted(tokenizer["model"]["vocab"], key=tokenizer["model"]["vocab"].get)
    special = {it["content"] for it in tokenizer["added_tokens"]}
    out.add_token_types([gguf.TokenType.CONTROL if word in special else gguf.TokenType.NORMAL for word in words])
    if kind == "bert":
        out.add_layer_norm_eps(config["layer_norm_eps"])
        out.add_causal_attention(False)
        out.add_pooling_type(gguf.PoolingType.MEAN)
        out.add_token_type_count(config["type_vocab_size"])
        out.add_tokenizer_model("bert")
        # llama.cpp marks the start of a word, where BERT marks its continuation.
        out.add_token_list([word if word in special else word[2:] if word.startswith("##") else f"▁{word}" for word in words])
    else:
        out.add_layer_norm_rms_eps(config["rms_norm_eps"])
        out.add_head_count_kv(config["num_key_value_heads"])
        out.add_rope_freq_base(config["rope_theta"])
        out.add_tokenizer_model("gpt2")
        out.add_tokenizer_pre("smollm")
        out.add_token_list(words)
        out.add_token_merges([it if isinstance(it, str) else " ".join(it) for it in tokenizer["model"]["merges"]])
        out.add_bos_token_id(config["bos_token_id"])
        out.add_eos_token_id(config["eos_token_id"])
        out.add_chat_template(extras["chat_template"])
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH[kind.upper()], layers)
    for name, tensor in safetensors.deserialize((folder / "model.safetensors").read_bytes()):
        if name.startswith("pooler.") or name.endswith("position_ids"):
            continue
        is_short = tensor["dtype"] == "BF16"
        bits = numpy.frombuffer(tensor["data"], numpy.uint16 if is_short else numpy.uint32).astype(numpy.uint32) << (16 * is_short)
        weights = bits.view(numpy.float32).reshape(tensor["shape"])
        if name.endswith(("q_proj.weight", "k_proj.weight")):
            # llama.cpp rotates neighbours, where the hub's format rotates the halves of a head.
            half = config["hidden_size"] // heads // 2
            weights = weights.reshape(-1, 2, half, weights.shape[1]).swapaxes(1, 2).reshape(weights.shape)
        out.add_tensor(str(names.get_name(name, try_suffixes=(".weight", ".bias"))), weights)
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()
    file.with_suffix(".part").rename(file)
